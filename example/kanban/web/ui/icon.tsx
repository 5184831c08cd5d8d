const PATHS = {
  board: 'M6 5v14M12 5v8M18 5v11',
  calendar: 'M4 6h16v14H4zM4 11h16M8 3v4M16 3v4',
  close: 'M6 6l12 12M18 6L6 18',
  comment: 'M4 5h16v11H10l-4 4v-4H4z',
  left: 'M19 12H5M11 6l-6 6 6 6',
  lock: 'M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3',
  plus: 'M12 5v14M5 12h14',
  right: 'M5 12h14M13 6l6 6-6 6',
  search: 'M4 10.5a6.5 6.5 0 1 0 13 0 6.5 6.5 0 1 0-13 0M15.5 15.5L20 20'
}

export function Icon ({ name }: { name: keyof typeof PATHS }) {
  return <svg className='icon' viewBox='0 0 24 24' aria-hidden><path d={PATHS[name]} /></svg>
}

export function Brand () {
  return <p className='brand'><Icon name='board' />Kanban</p>
}
