/**
 * When the focused element is removed, focuses its closest ancestor that remains. Enter does
 * nothing there, and Tab continues nearby.
 */
export function recoverLostFocus (): void {
  // The last focused element and its ancestors, which it no longer has once it is removed.
  let path: HTMLElement[] = []
  addEventListener('focusin', (event) => {
    path = event.composedPath().filter((target) => target instanceof HTMLElement)
  })

  const observer = new MutationObserver(() => {
    const closest = path.find((element) => element.isConnected)
    if (closest && closest !== path[0] && document.activeElement === document.body) {
      closest.tabIndex = -1
      closest.focus({ preventScroll: true })
    }
  })
  observer.observe(document.body, { childList: true, subtree: true })
}
