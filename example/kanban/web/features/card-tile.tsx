import type { Ref } from 'react'
import { COLUMN_NAMES, COLUMNS, type Column } from '../../shared/board.ts'
import { firstNameOf } from '../../shared/users.ts'
import type { Card } from '../connection.ts'
import { Avatar } from '../ui/avatar.tsx'
import { Icon } from '../ui/icon.tsx'
import { DueDate, Label, LockHolder } from './card-badges.tsx'

export const CARD_DRAG_TYPE = 'application/x-kanban-card'

interface CardTileProps {
  card: Card
  canMove: boolean
  titleRef: Ref<HTMLButtonElement>
  onOpen: () => void
  onMove: (column: Column) => void
}

/** A card in its column. It can be dragged, and has buttons for keyboards and touch screens. */
export function CardTile ({ card, canMove, titleRef, onOpen, onMove }: CardTileProps) {
  const index = COLUMNS.indexOf(card.column)

  function renderMoveButton (icon: 'left' | 'right', target: Column | undefined) {
    if (!canMove || target === undefined) {
      return null
    }
    const label = `Move to ${COLUMN_NAMES[target]}`
    return (
      <button
        className='quiet move'
        aria-label={label}
        title={label}
        onClick={() => onMove(target)}
      >
        <Icon name={icon} />
      </button>
    )
  }

  return (
    <li
      className='card'
      draggable={canMove}
      onDragStart={(event) => event.dataTransfer.setData(CARD_DRAG_TYPE, card.id)}
    >
      <button ref={titleRef} className='card-title' onClick={onOpen}>{card.title}</button>
      <div className='card-top'>
        <Label card={card} />
        <small>#{card.number}</small>
        {renderMoveButton('left', COLUMNS[index - 1])}
        {renderMoveButton('right', COLUMNS[index + 1])}
      </div>
      <div className='card-bottom'>
        {card.assignee && (
          <span className='badge'><Avatar user={card.assignee} />{firstNameOf(card.assignee)}</span>
        )}
        <DueDate card={card} />
        {card.commentCount > 0 && (
          <span className='badge' role='img' aria-label={`Comments: ${card.commentCount}`}>
            <Icon name='comment' />{card.commentCount}
          </span>
        )}
        <LockHolder card={card} />
      </div>
    </li>
  )
}
