import { Transform } from 'node:stream'

/**
 * Prints a line per test file, each failed assertion with its details, and tap's counts. tap's own
 * reporters redraw their whole output for each assertion, which costs a tenth of the time of `npm
 * test`.
 */
export default class Reporter extends Transform {
  #rest = ''
  /** The names of the tests that the current line is in, outermost first. */
  #names = []
  /** The indentation of the details block that is being printed, or -1 outside of one. */
  #details = -1

  _transform (chunk, _encoding, done) {
    const lines = (this.#rest + chunk).split('\n')
    this.#rest = lines.pop()
    for (const line of lines) this.#read(line)
    done()
  }

  #read (line) {
    const text = line.trimStart()
    const depth = (line.length - text.length) / 4
    if (this.#details >= 0) {
      this.push(`${line.slice(this.#details)}\n`)
      if (text === '...') this.#details = -1
    } else if (text.startsWith('# Subtest: ')) {
      this.#names.splice(depth, Infinity, text.slice('# Subtest: '.length))
    } else if (depth === 0) {
      this.push(`${line}\n`)
      // The exit status of the file's process.
      if (text.startsWith('not ok ')) this.#details = 0
    } else if (text.startsWith('not ok ') && !/ # (TODO|SKIP|time=)/i.test(text)) {
      // Skip the summary line of a subtest (it has a time), which only repeats its assertions.
      this.push(`\n${this.#names.slice(0, depth).join(' > ')}\n${text}\n`)
      this.#details = depth * 4
    }
  }
}
