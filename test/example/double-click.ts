import type { Locator } from 'playwright-core'

/** Double-clicks an element. The page has changed by the second click, as with a fast server. */
export async function doubleClick (target: Locator, untilChanged: () => Promise<unknown>) {
  const { mouse } = target.page()
  await target.click()
  await untilChanged()
  await mouse.down({ clickCount: 2 })
  await mouse.up({ clickCount: 2 })
}

/** Presses Enter twice on an element. The page has changed by the second time. */
export async function pressEnterTwice (target: Locator, untilChanged: () => Promise<unknown>) {
  await target.press('Enter')
  await untilChanged()
  await target.page().keyboard.press('Enter')
}
