import { joinRoom, type Subscription } from 'fastify-websock/client'
import type { Item } from './changes.ts'
import type { Api } from './client.ts'

/** Calls `render` after each change of a list, or of whether it is current. */
export function viewList (
  api: Api, listId: number, render: (items: Item[], status: string) => void
): Subscription {
  let items = new Map<number, Item>()
  let status = 'loading'

  function update (nextStatus = status): void {
    status = nextStatus
    render([...items.values()].sort((a, b) => a.id - b.id), status)
  }

  return joinRoom(api.items.watch, { listId }, {
    onJoin ({ result }) {
      items = new Map(result.map((item) => [item.id, item]))
      update('live')
    },
    onMessage (change) {
      if (change.event === 'saved') {
        items.set(change.item.id, change.item)
      } else if (change.event === 'deleted') {
        items.delete(change.itemId)
      } else {
        // A newer server has a kind of change that this page does not know.
        status = 'outdated: reload the page'
      }
      update()
    },
    onInterrupt: () => update('stale'),
    onError (error) {
      items.clear()
      update(`ended: ${error.message}`)
    }
  })
}
