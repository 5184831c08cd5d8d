import t from 'tap'
import { TWO_NODES } from '../helpers/gossip-network.ts'
import { playTables } from './gossip-messages/play.ts'
import { TABLES } from './gossip-messages/tables.ts'

for (const network of TWO_NODES) {
  void t.test(network.name, { skip: network.skip }, (t) => playTables(t, TABLES, network))
}
