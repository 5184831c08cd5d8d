import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { App } from './app.tsx'
import { restoreSession } from './session.ts'
import { ignoreDoubleClicks } from './ui/double-clicks.ts'

const container = document.getElementById('root')
if (container === null) {
  throw new Error('index.html has no #root')
}

ignoreDoubleClicks()

// This connects, so it must not run in a component: React may render those more than once.
const restoredSession = restoreSession()

createRoot(container).render(
  <StrictMode>
    <App restoredSession={restoredSession} />
  </StrictMode>
)
