import { defineConfig } from 'vitepress'
import {
  copyRepositoryPages, linkRepositoryPages, removeRepositoryPages
} from './repository-pages.mjs'
import { buildSidebar } from './sidebar.mjs'

copyRepositoryPages()

export default defineConfig({
  title: 'fastify-websock',
  description: 'Stateful, typed, validated WebSocket endpoints for Fastify',
  cleanUrls: true,
  srcExclude: ['README.md'],
  // Servers that a reader starts are not part of the site.
  ignoreDeadLinks: [/^http:\/\/localhost/],
  buildEnd: removeRepositoryPages,
  markdown: {
    config: linkRepositoryPages,
    // The highlighter has no grammar for PromQL, and that of SQL is close enough.
    languageAlias: { promql: 'sql' },
    // Generate the same anchors as GitHub, so that a link to a heading works in both places.
    anchor: {
      slugify: (heading) =>
        heading.toLowerCase().replace(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-')
    }
  },
  themeConfig: {
    search: { provider: 'local' },
    nav: [
      { text: 'Tutorial', link: '/getting-started/tutorial' },
      { text: 'Guides', link: '/guides/procedures' },
      { text: 'API', link: '/reference/procedures' }
    ],
    sidebar: buildSidebar(),
    outline: [2, 3]
  }
})
