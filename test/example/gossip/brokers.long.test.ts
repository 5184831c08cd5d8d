import t from 'tap'
import { playTables } from './messages/play.ts'
import { TABLES } from './messages/tables.ts'
import { TWO_NODES } from './network.ts'

for (const network of TWO_NODES) {
  void t.test(network.name, { skip: network.skip }, (t) => playTables(t, TABLES, network))
}
