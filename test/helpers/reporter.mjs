import { Transform } from 'node:stream'

/** The programs that scripts/test.js writes. Their subtests are test files. */
const GROUP = /\.tap\/groups\/\d+\.mjs$/
const RESULT = /^(?<status>ok|not ok) \d+ - (?<name>.*?)(?<comment> # .*)?$/

/**
 * Prints a line per test file, each failed assertion with its details, tap's counts, and the names
 * of the failed files. tap's own reporters redraw their whole output for each assertion, which
 * costs a tenth of the time of `npm test`.
 */
export default class Reporter extends Transform {
  #rest = ''
  /** The names of the tests that the current line is in, outermost first. */
  #names = []
  /** The indentation of the details block that is being printed, or -1 outside of one. */
  #details = -1
  /** The files of the current group that have not ended, in the order in which they run. */
  #pendingFiles = []
  #hasProcessFailed = false
  #failedFiles = new Set()

  _transform (chunk, _encoding, done) {
    const lines = (this.#rest + chunk).split('\n')
    this.#rest = lines.pop()
    for (const line of lines) this.#read(line)
    done()
  }

  _flush (done) {
    for (const file of this.#failedFiles) this.push(`# FAILED: ${file}\n`)
    done()
  }

  /** The depth of the test that is named after the current file. */
  get #fileDepth () {
    return GROUP.test(this.#names[0]) ? 1 : 0
  }

  #read (line) {
    const text = line.trimStart()
    const depth = (line.length - text.length) / 4
    const result = RESULT.exec(text)?.groups
    if (this.#details >= 0 && depth > this.#details / 4) {
      this.push(`${line.slice(this.#details)}\n`)
      if (text.startsWith('expired: ')) this.#nameTimeout(text.slice('expired: '.length))
      return
    }
    this.#details = -1
    if (text.startsWith('# Subtest: ')) {
      this.#names.splice(depth, Infinity, text.slice('# Subtest: '.length))
    } else if (text.startsWith('# File: ')) {
      this.#pendingFiles.push(text.slice('# File: '.length))
    } else if (depth === 0) {
      this.push(`${line}\n`)
      if (result !== undefined) this.#endProcess(result)
    } else if (depth === 1 && result !== undefined && result.name === this.#pendingFiles[0]) {
      this.push(`${line}\n`)
      this.#pendingFiles.shift()
      if (result.status === 'not ok') this.#fail(result.name)
    } else if (text.startsWith('not ok ') && !/ # (TODO|SKIP|time=)/i.test(text)) {
      // Skip the summary line of a subtest (it has a time), which only repeats its assertions.
      const path = this.#names.slice(this.#fileDepth, Math.max(depth, this.#fileDepth + 1))
      this.push(`\n${path.join(' > ')}\n${text}\n`)
      this.#details = depth * 4
      this.#fail(path[0])
    }
  }

  #endProcess ({ status, name }) {
    if (status === 'not ok') {
      // Its details have the exit status.
      this.#details = 0
      const [crashed, ...notRun] = this.#pendingFiles
      if (crashed !== undefined) this.#fail(crashed)
      for (const file of notRun) this.#fail(`${file} (not run)`)
      if (!this.#hasProcessFailed) this.#fail(name)
    }
    this.#pendingFiles = []
    this.#hasProcessFailed = false
  }

  /** tap may call a process that it has killed "timeout!", and name it only in the details. */
  #nameTimeout (file) {
    if (this.#failedFiles.delete('timeout!')) this.#failedFiles.add(file)
  }

  #fail (file) {
    this.#failedFiles.add(file)
    this.#hasProcessFailed = true
  }
}
