/**
 * Makes a double click, or an Enter key that is held down, count as one press. The first press
 * changes the page, so the next would hit something else, such as the arrow of the next card.
 */
export function ignoreRepeatedPresses (): void {
  addEventListener('click', (event) => {
    if (event.detail > 1) {
      event.preventDefault()
      event.stopPropagation()
    }
  }, { capture: true })

  addEventListener('keydown', (event) => {
    if (event.key === 'Enter' && event.repeat && !(event.target instanceof HTMLTextAreaElement)) {
      event.preventDefault()
    }
  })
}
