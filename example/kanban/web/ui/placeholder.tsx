import type { ReactNode } from 'react'

/** Fills the page while there is no board to show. */
export function Placeholder ({ text, children }: { text: string, children?: ReactNode }) {
  return (
    <main className='placeholder'>
      <p role='status'>{text}</p>
      {children}
    </main>
  )
}
