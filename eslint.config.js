import { globalIgnores } from 'eslint/config'
import globals from 'globals'
import neostandard from 'neostandard'

/** tap's assertions that ignore whatever their pattern, the second argument, leaves out. */
const PARTIAL_MATCH = /^((match|has|notMatch|notHas)(Strict)?|resolveMatch|throws|rejects)$/
const PATTERN = `CallExpression[callee.property.name=${PARTIAL_MATCH}] > :nth-child(2)`
const EMPTY = ':matches(ArrayExpression[elements.length=0], ObjectExpression[properties.length=0])'
const TEST_OPTIONS =
  'CallExpression[callee.property.name="test"][arguments.length=3] > .arguments:nth-child(2)'
const TAP_MISTAKES = [{
  selector: `${PATTERN}${EMPTY}, ${PATTERN} ${EMPTY}:not(.arguments)`,
  message: 'As a pattern, [] or {} matches any contents. Compare it with t.strictSame.'
}, {
  selector: `${TEST_OPTIONS}:not(ObjectExpression)`,
  message: 'With --grep, tap writes `skip` into the options. Pass a copy: { ...options }.'
}]

export default [
  globalIgnores([
    'dist/**',
    'docs/.vitepress/{dist,cache}/**',
    'example/kanban/dist/**',
    '.tap/**',
    'coverage/**',
    'test/types/mistakes/**',
    // Tests create these, possibly while lint is running.
    '.docs-*/**',
    'recipe-*/**',
    'test/fixtures/runner-*/**'
  ]),
  ...neostandard({ ts: true }),
  {
    files: ['example/pages/*.js', 'src/asyncapi/page/*.mjs'],
    languageOptions: { globals: globals.browser }
  },
  {
    // neostandard's default lacks import attributes.
    languageOptions: { ecmaVersion: 'latest', parserOptions: { ecmaVersion: 'latest' } },
    rules: {
      'no-void': ['error', { allowAsStatement: true }],
      'max-len': ['error', { code: 100, ignoreUrls: true }]
    }
  },
  {
    files: ['src/**/*.ts', 'test/**/*.ts', 'example/**/*.{ts,tsx}'],
    languageOptions: { parserOptions: { projectService: true } },
    plugins: { '@typescript-eslint': neostandard.plugins['typescript-eslint'].plugin },
    rules: {
      '@typescript-eslint/no-floating-promises': 'error',
      '@typescript-eslint/no-misused-promises': [
        'error',
        { checksVoidReturn: { arguments: false, properties: false } }
      ],
      '@typescript-eslint/await-thenable': 'error',
      '@typescript-eslint/switch-exhaustiveness-check': 'error',
      '@typescript-eslint/consistent-type-imports': ['error', { fixStyle: 'inline-type-imports' }]
    }
  },
  {
    files: ['test/**/*.{ts,tsx,js}', 'example/**/*.test.ts'],
    rules: { 'no-restricted-syntax': ['error', ...TAP_MISTAKES] }
  },
  {
    files: ['test/**/*.test.{ts,tsx}'],
    rules: {
      'no-restricted-syntax': ['error', ...TAP_MISTAKES, {
        selector: 'AwaitExpression:not(:function AwaitExpression)',
        message: 'tap can end during a top-level await, and then skips the later tests in silence.'
      }]
    }
  },
  {
    // Names of fields in Gossip's messages.
    files: ['example/gossip/**/*.ts', 'test/example/gossip/**/*.ts'],
    rules: {
      camelcase: ['error', {
        properties: 'never',
        allow: ['^client_id$', '^client_secret$', '^sent_at$']
      }]
    }
  },
  {
    // Merged declarations repeat every type parameter of Fastify's, used or not.
    files: ['src/server/plugin/types.ts'],
    rules: { '@typescript-eslint/no-unused-vars': 'off' }
  },
  {
    files: ['src/**/*.ts'],
    rules: {
      '@typescript-eslint/no-explicit-any': 'error',
      'no-console': 'error',
      'no-restricted-syntax': ['error', {
        selector: 'ForInStatement',
        message: 'After one object with integer keys, V8 deoptimizes a function with for...in ' +
          'again and again. Loop over Object.keys.'
      }]
    }
  }
]
