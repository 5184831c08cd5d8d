import { keepPreviousData, useQuery } from '@tanstack/react-query'
import { queryOf } from 'fastify-websock/client'
import { useRef, useState, type KeyboardEvent } from 'react'
import { COLUMN_NAMES } from '../../shared/board.ts'
import { MAX_SEARCH_LENGTH } from '../../shared/limits.ts'
import { useSession } from '../session.ts'
import { ErrorNotice } from '../ui/errors.tsx'
import { Icon } from '../ui/icon.tsx'

interface SearchProps {
  boardId: string
  onSelect: (cardId: string) => void
}

export function Search ({ boardId, onSelect }: SearchProps) {
  const [text, setText] = useState('')
  const input = useRef<HTMLInputElement>(null)

  function close (): void {
    setText('')
    input.current?.focus()
  }

  function handleKeyDown ({ key }: KeyboardEvent): void {
    if (key === 'Escape') {
      close()
    }
  }

  function handleSelect (cardId: string): void {
    close()
    onSelect(cardId)
  }

  return (
    <div className='search' role='search' onKeyDown={handleKeyDown}>
      <Icon name='search' />
      <input
        ref={input}
        type='search'
        aria-label='Search'
        placeholder='Search cards and comments'
        maxLength={MAX_SEARCH_LENGTH}
        value={text}
        onChange={(event) => setText(event.target.value)}
      />
      {text.trim() !== '' && <Results boardId={boardId} text={text} onSelect={handleSelect} />}
    </div>
  )
}

/** When the text changes, TanStack Query aborts the previous search, which reaches the server. */
function Results ({ boardId, text, onSelect }: SearchProps & { text: string }) {
  const { api } = useSession()
  const { data: cards, error, isFetching, isPaused } = useQuery({
    ...queryOf(api.search.cards, { boardId, text }),
    placeholderData: keepPreviousData,
    gcTime: 0,
    retry: false
  })
  const isSearching = isFetching || isPaused

  return (
    // Safari does not focus a clicked button, so this element keeps the focus within the search.
    <div className='results' tabIndex={-1}>
      <ErrorNotice error={error} />
      <ul>
        {cards?.map(({ id, number, title, column }) => (
          <li key={id}>
            <button className='quiet' onClick={() => onSelect(id)}>
              <span>{title}</span>
              <small>#{number} · {COLUMN_NAMES[column]}</small>
            </button>
          </li>
        ))}
      </ul>
      <small role='status'>{isSearching ? 'Searching…' : cards && `${cards.length} found`}</small>
    </div>
  )
}
