import { createApi, joinRoom } from './client.js'
import { append, build, buildTime, ignoreDoubleClicks, open, showState } from './page.js'

// Well within the day for which the server remembers refs.
const RETRY_TIMEOUT_MS = 3_600_000

const messages = document.querySelector('#messages')
const pending = document.querySelector('#waiting')
const textField = document.querySelector('#text')
const offlineButton = document.querySelector('#cut')
const reconnectButton = document.querySelector('#reconnect')

const query = new URLSearchParams(location.search)
const room = query.get('room')?.trim() || 'lobby'
const me = query.get('nick')?.trim()

const enterForm = document.querySelector('#enter')
enterForm.nick.value = me ?? ''
enterForm.room.value = room
// The form has the server's limits, but `maxlength` does not apply to a value that a script sets.
const tooLong = [enterForm.nick, enterForm.room].find(({ value, maxLength }) => {
  return [...value].length > maxLength
})

ignoreDoubleClicks()
if (tooLong) {
  const limit = `at most ${tooLong.maxLength} characters`
  showState('closed', `not connected: a ${tooLong.name} can have ${limit}`)
}
if (me && !tooLong) start()
else enterForm.hidden = false

function start () {
  const path = `/ws/rooms?nick=${encodeURIComponent(me)}`
  const client = open(() => path, { WebSocket: createSwitchableSocket(() => client.wake()) })
  const api = createApi(client)
  watchMessages(api)
  watchPresence(api)
  const say = createOutbox(api)
  document.querySelector('#say').addEventListener('submit', (event) => {
    event.preventDefault()
    if (textField.value.trim() !== '') say(textField.value)
    textField.value = ''
    textField.focus()
  })
  // `maxlength` does not apply to a value that a script sets.
  textField.value = query.get('text')?.slice(0, textField.maxLength) ?? ''
  document.querySelector('#title').textContent = me
  document.querySelector('#talk').hidden = false
  document.querySelector('#network').hidden = false
}

function watchMessages (api) {
  let isFirstJoin = true
  joinRoom(api.watch, { room }, {
    onJoin ({ recovered }) {
      if (!recovered && !isFirstJoin) note('some messages may be missing here')
      isFirstJoin = false
    },
    onMessage: showMessage,
    onError: (error) => noteFailure('cannot join this room', error)
  })
}

function watchPresence (api) {
  let online = new Set()
  joinRoom(api.enter, { room }, {
    onJoin ({ result }) {
      online = new Set(result)
      showOnlineUsers(online)
    },
    onMessage ({ joined, left }) {
      for (const nick of left) {
        if (online.delete(nick)) noteUser(nick, 'left')
      }
      for (const nick of joined) {
        if (!online.has(nick)) noteUser(nick, 'joined')
        online.add(nick)
      }
      showOnlineUsers(online)
    },
    onError: (error) => noteFailure('cannot show who is online', error)
  })
}

/** Returns a WebSocket class that the buttons take offline, to simulate a network failure. */
function createSwitchableSocket (onOnline) {
  let isOffline = false
  let socket
  const setOffline = (value) => {
    isOffline = value
    offlineButton.disabled = isOffline
    reconnectButton.disabled = !isOffline
  }
  // Firefox restores `disabled` after a reload.
  setOffline(false)
  // Two buttons, because a second click or Enter on a toggle would undo the first.
  offlineButton.addEventListener('click', () => {
    setOffline(true)
    socket?.close()
  })
  reconnectButton.addEventListener('click', () => {
    setOffline(false)
    onOnline()
  })
  return class extends WebSocket {
    constructor (...args) {
      if (isOffline) throw new Error('offline')
      super(...args)
      socket = this
    }
  }
}

/**
 * Returns a function that sends a message. Until the server acknowledges it, the message is shown
 * as pending and stored in `sessionStorage`, per room and user. A reloaded page resends it with the
 * same `ref`, so the server can deduplicate it.
 */
function createOutbox (api) {
  const key = JSON.stringify([room, me])
  const texts = new Map(JSON.parse(sessionStorage.getItem(key) ?? '[]'))
  const save = () => sessionStorage.setItem(key, JSON.stringify([...texts]))
  const deliver = async (text, ref) => {
    const state = build('span', 'time', 'sending …')
    const entry = buildMessage(me, state, text)
    pending.append(entry)
    try {
      await api.say({ room, text }, { retry: true, ref, timeoutMs: RETRY_TIMEOUT_MS })
      entry.remove()
      texts.delete(ref)
      save()
    } catch {
      state.textContent = 'not confirmed: reload the page to retry'
    }
  }
  for (const [ref, text] of texts) deliver(text, ref)
  return (text) => {
    // Random, because the room sees every ref, and a predictable one could be used up by others.
    const ref = crypto.getRandomValues(new Uint32Array(4)).join('-')
    texts.set(ref, text)
    save()
    deliver(text, ref)
  }
}

function showMessage ({ from, text, at, ref }) {
  // After `recovered: false`, the server may replay messages that the page already shows.
  const id = `said ${from} ${ref ?? `${at} ${text}`}`
  if (document.getElementById(id)) return
  const entry = buildMessage(from, buildTime(at), text)
  entry.id = id
  append(messages, entry)
}

function buildMessage (from, state, text) {
  // <bdi> keeps a right-to-left name from reordering the text around it.
  const words = build('p', 'text', text)
  words.dir = 'auto'
  const entry = build('li', 'message', build('bdi', 'nick', from), ' ', state, words)
  entry.dataset.own = from === me
  return entry
}

function note (...content) {
  append(messages, build('li', 'note', ...content))
}

/** The error's message is written for developers, so it goes to the console. */
function noteFailure (what, error) {
  console.error(error)
  note(`${what}: reload the page to try again`)
}

function noteUser (nick, action) {
  note(build('bdi', '', nick), ` ${action} `, buildTime(Date.now()))
}

function showOnlineUsers (online) {
  const sorted = [...online].sort((a, b) => a.localeCompare(b))
  document.querySelector('#here').textContent = sorted.join(', ')
}
