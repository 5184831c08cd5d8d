/** All apps share one listener, because Node warns of a leak at the eleventh. */
const tasks = new Set<() => void>()

function runTasks (): void {
  for (const task of tasks) task()
}

/** Runs a synchronous task when the process exits. Returns a function that cancels it. */
export function atExit (task: () => void): () => void {
  if (tasks.size === 0) process.on('exit', runTasks)
  tasks.add(task)
  return () => {
    tasks.delete(task)
    if (tasks.size === 0) process.off('exit', runTasks)
  }
}
