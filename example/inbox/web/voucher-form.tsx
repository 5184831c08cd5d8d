import { useRef, useState, type FormEvent } from 'react'
import { formatError } from './format.ts'
import { useStatus } from './hooks.ts'
import type { InboxClient } from './session.ts'

/** The dialog stays open until the outcome is known, so it waits less than the default minute. */
const TIMEOUT_MS = 20_000

type Progress =
  | { step: 'editing', error?: Error }
  | { step: 'sending' }
  | { step: 'sent', code: string }

/** A button and its dialog for a command with a typed result, which the server may reject. */
export function VoucherForm ({ client, id }: { client: InboxClient, id: string }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const [euros, setEuros] = useState('10')
  const [progress, setProgress] = useState<Progress>({ step: 'editing' })
  const isOnline = useStatus(client) === 'open'
  const isSending = progress.step === 'sending'
  const canSend = isOnline && progress.step === 'editing'

  function handleOpen (): void {
    setProgress({ step: 'editing' })
    dialog.current?.showModal()
  }

  // Escape also closes a dialog, and a rejection would then go unnoticed.
  function handleClose (): void {
    if (isSending) {
      dialog.current?.showModal()
    }
  }

  function handleSubmit (event: FormEvent): void {
    event.preventDefault()
    if (!canSend) {
      return
    }
    setProgress({ step: 'sending' })
    const options = { retry: true, timeoutMs: TIMEOUT_MS }
    client.request({ event: 'sendVoucher', id, euros: Number(euros) }, options).then(
      ({ code }) => setProgress({ step: 'sent', code }),
      (error: Error) => setProgress({ step: 'editing', error })
    )
  }

  return (
    <>
      <button onClick={handleOpen}>Voucher…</button>
      <dialog ref={dialog} aria-labelledby='voucher-title' onClose={handleClose}>
        <form onSubmit={handleSubmit}>
          <h2 id='voucher-title'>Send a voucher</h2>
          <label>
            Amount in euros
            <input
              type='number'
              min={1}
              required
              readOnly={progress.step !== 'editing'}
              value={euros}
              onChange={(event) => setEuros(event.target.value)}
            />
          </label>
          <output><Outcome progress={progress} isOnline={isOnline} /></output>
          <footer>
            <button type='button' disabled={isSending} onClick={() => dialog.current?.close()}>
              Close
            </button>
            <button className='primary' aria-disabled={!canSend}>Send voucher</button>
          </footer>
        </form>
      </dialog>
    </>
  )
}

function Outcome ({ progress, isOnline }: { progress: Progress, isOnline: boolean }) {
  switch (progress.step) {
    case 'sending':
      return <>Sending…</>
    case 'sent':
      return <>Sent. The code is <code>{progress.code}</code>.</>
    case 'editing':
      if (!isOnline) {
        return <>You need to be online to send a voucher.</>
      }
      return progress.error && <span className='error'>{formatError(progress.error)}</span>
  }
}
