import t from 'tap'
import { ONE_NODE } from '../helpers/gossip-network.ts'
import { ACHIEVEMENTS } from './gossip-messages/achievements.ts'
import { playTables } from './gossip-messages/play.ts'
import { TABLES } from './gossip-messages/tables.ts'

// Achievements are stored in the memory of one node, so only this file tests them.
void t.test(ONE_NODE.name, (t) =>
  playTables(t, { ...TABLES, achievements: ACHIEVEMENTS }, ONE_NODE))
