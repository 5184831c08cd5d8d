import { useStream } from 'fastify-websock/react'
import { useSession } from '../session.ts'
import { ErrorNotice } from '../ui/errors.tsx'

/** Streams a summary while it is mounted. Closing it cancels the work on the server. */
export function Summary ({ boardId, onClose }: { boardId: string, onClose: () => void }) {
  const { api } = useSession()
  const { value: text, status, error, restart } = useStream(api.summary.write, { boardId }, {
    initial: '',
    onMessage: (written, word) => written + word
  })
  const isStreaming = status === 'streaming'

  return (
    <section className='summary' aria-label='Summary'>
      <div className='stack'>
        <h2>Summary</h2>
        <p className='prose' aria-live='polite' aria-busy={isStreaming}>{text}</p>
        <ErrorNotice error={error} />
      </div>
      <div className='actions'>
        {!isStreaming && <button onClick={restart}>Write again</button>}
        <button onClick={onClose}>{isStreaming ? 'Cancel' : 'Close'}</button>
      </div>
    </section>
  )
}
