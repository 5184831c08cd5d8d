/**
 * Makes a double click count as one click. The first click changes the page, so the second would
 * hit whatever has taken the button's place: the arrow of the next card, or Add after Remove.
 */
export function ignoreDoubleClicks (): void {
  addEventListener('click', (event) => {
    if (event.detail > 1) {
      event.preventDefault()
      event.stopPropagation()
    }
  }, { capture: true })
}
