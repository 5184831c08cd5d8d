import { useId, useLayoutEffect, useRef, type ReactNode } from 'react'
import { Icon } from './icon.tsx'

interface DialogProps {
  title: string
  onClose: () => void
  children: ReactNode
}

/** A modal dialog while it is mounted. The browser traps the focus, and closes it on Escape. */
export function Dialog ({ title, onClose, children }: DialogProps) {
  const ref = useRef<HTMLDialogElement>(null)
  const titleId = useId()

  // A layout effect closes it before it is removed, so the browser restores the earlier focus.
  useLayoutEffect(() => {
    const dialog = ref.current
    dialog?.showModal()
    return () => dialog?.close()
  }, [])

  return (
    <dialog ref={ref} aria-labelledby={titleId} onCancel={onClose}>
      <header>
        {/* Takes the first focus from Close, which a second Enter would press. */}
        <h2 id={titleId} tabIndex={-1}>{title}</h2>
        <button className='quiet square' aria-label='Close' onClick={onClose}>
          <Icon name='close' />
        </button>
      </header>
      {children}
    </dialog>
  )
}
