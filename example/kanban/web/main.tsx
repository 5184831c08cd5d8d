import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { App } from './app.tsx'
import { restoreSession } from './session.ts'
import { recoverLostFocus } from './ui/lost-focus.ts'
import { ignoreRepeatedPresses } from './ui/repeated-presses.ts'

const container = document.getElementById('root')
if (container === null) {
  throw new Error('index.html has no #root')
}

ignoreRepeatedPresses()
recoverLostFocus()

// This connects, so it must not run in a component: React may render those more than once.
const restoredSession = restoreSession()

createRoot(container).render(
  <StrictMode>
    <App restoredSession={restoredSession} />
  </StrictMode>
)
