import t from 'tap'
import { ACHIEVEMENTS } from './messages/achievements.ts'
import { playTables } from './messages/play.ts'
import { TABLES } from './messages/tables.ts'
import { ONE_NODE, TWO_NODES } from './network.ts'

// Achievements are stored in the memory of one node, so only this file tests them.
void t.test(ONE_NODE.name, (t) =>
  playTables(t, { ...TABLES, achievements: ACHIEVEMENTS }, ONE_NODE))

for (const network of TWO_NODES) {
  void t.test(network.name, { skip: network.skip }, (t) => playTables(t, TABLES, network))
}
