import { dirname } from 'node:path'
import ts from 'typescript'

export interface TypeError {
  readonly start: number
  /** The line number, starting at 1. */
  readonly line: number
  readonly column: number
  /** The source text of that line. */
  readonly code: string
  readonly text: string
}

/** Compiles files like a project that uses the package. `texts` holds in-memory files. */
export function compile (
  paths: readonly string[], more: ts.CompilerOptions, texts: ReadonlyMap<string, string> = new Map()
): { program: ts.Program, errorsOf: (path: string) => TypeError[] } {
  const options: ts.CompilerOptions = {
    module: ts.ModuleKind.ESNext,
    moduleResolution: ts.ModuleResolutionKind.Bundler,
    target: ts.ScriptTarget.ES2022,
    strict: true,
    skipLibCheck: true,
    noEmit: true,
    types: ['node'],
    ...more
  }
  const host = ts.createCompilerHost(options)
  const { fileExists, readFile, getSourceFile } = host
  const folders = new Set([...texts.keys()].map(dirname))
  host.directoryExists = (path) => folders.has(path) || ts.sys.directoryExists(path)
  host.fileExists = (path) => texts.has(path) || fileExists(path)
  host.readFile = (path) => texts.get(path) ?? readFile(path)
  host.getSourceFile = (path, version, ...rest) => {
    const text = texts.get(path)
    return text === undefined
      ? getSourceFile(path, version, ...rest)
      : ts.createSourceFile(path, text, version)
  }
  const program = ts.createProgram([...texts.keys(), ...paths], options, host)
  const errorsOf = (path: string): TypeError[] => {
    const file = program.getSourceFile(path)
    if (file === undefined) throw new Error(`${path} is not in the program`)
    return [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)]
      .map(({ start = 0, messageText }) => {
        const { line, character } = file.getLineAndCharacterOfPosition(start)
        const code = file.text.split('\n')[line]?.trim() ?? ''
        const text = ts.flattenDiagnosticMessageText(messageText, '\n')
        return { start, line: line + 1, column: character + 1, code, text }
      })
  }
  return { program, errorsOf }
}
