import type { Board, CardFields } from '../connection.ts'
import { useSession } from '../session.ts'
import { Dialog } from '../ui/dialog.tsx'
import { useDraft } from '../use-draft.ts'
import { CardForm, textOfCard } from './card-form.tsx'

const EMPTY_CARD: CardFields = {
  title: '',
  description: '',
  label: 'feature',
  assignee: null,
  dueAt: null
}

export function NewCardDialog ({ board, onClose }: { board: Board, onClose: () => void }) {
  const { api } = useSession()
  const draft = useDraft({
    key: `new card ${board.id}`,
    initial: EMPTY_CARD,
    title: `New card on “${board.name}”`,
    textOf: textOfCard,
    onSaved: onClose
  })

  function handleSubmit (): void {
    const input = { boardId: board.id, fields: draft.value }
    // `retry` sends it again after a reconnect, and the server still creates one card.
    draft.send((options) => api.cards.create(input, { ...options, retry: true }))
  }

  function handleCancel (): void {
    draft.discard()
    onClose()
  }

  return (
    <Dialog title='New card' onClose={onClose}>
      <CardForm
        fields={draft.value}
        members={board.members}
        error={draft.error}
        submitLabel={draft.isPending ? 'Adding…' : 'Add card'}
        isPending={draft.isPending}
        canSubmit
        onChange={(fields) => draft.change(fields)}
        onSubmit={handleSubmit}
        onCancel={handleCancel}
      />
    </Dialog>
  )
}
