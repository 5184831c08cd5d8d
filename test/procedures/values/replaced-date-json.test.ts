import t from 'tap'

void t.test('a Date.prototype.toJSON that was replaced before the import is used', async (t) => {
  t.capture(Date.prototype, 'toJSON', function (this: Date) { return this.toUTCString() })
  // A static import would run before the replacement.
  const { procedure, start } = await import('../../helpers/procedures/server.ts')
  const { peer } = await start(t, { get: procedure.query({ handler: () => new Date(0) }) })

  t.equal((await peer.ask('get')).result, 'Thu, 01 Jan 1970 00:00:00 GMT')
})
