// What a file in a group gets for `import t from 'tap'`.
import { fileTest } from './group.ts'

export default fileTest
