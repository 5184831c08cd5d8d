/**
 * `Resolved`, except that the compiler checks it as `Generic` while `Parameter` still depends on a
 * type parameter.
 *
 * The condition always holds, and its `any` selects the index signature. Until the compiler can
 * evaluate it, it goes by the constraint of the condition, which leaves out a branch that is `any`.
 */
export type IfGeneric<Parameter, Generic, Resolved> = {
  generic: Generic
  [index: number]: Resolved
  // eslint-disable-next-line @typescript-eslint/no-explicit-any
}[[Parameter] extends [unknown] ? any : 'generic']
