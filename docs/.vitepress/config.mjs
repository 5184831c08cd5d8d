import { defineConfig } from 'vitepress'
import { includeBlocks } from './included-blocks.mjs'
import {
  copyRepositoryPages, linkRepositoryPages, removeRepositoryPages
} from './repository-pages.mjs'
import { buildSidebar } from './sidebar.mjs'

copyRepositoryPages()

export default defineConfig({
  title: 'fastify-websock',
  description: 'Stateful, typed, validated WebSocket endpoints for Fastify',
  cleanUrls: true,
  head: [['link', { rel: 'icon', type: 'image/svg+xml', href: '/icon.svg' }]],
  // In the repository and in the package, index.md is the table of contents.
  rewrites: { 'home.md': 'index.md', 'index.md': 'pages.md' },
  srcExclude: ['README.md'],
  // Servers that a reader starts are not part of the site.
  ignoreDeadLinks: [/^http:\/\/localhost/],
  buildEnd: removeRepositoryPages,
  markdown: {
    config: (markdown) => markdown.use(linkRepositoryPages).use(includeBlocks),
    // The highlighter has no grammar for PromQL, and that of SQL is close enough.
    languageAlias: { promql: 'sql' },
    // Generate the same anchors as GitHub, so that a link to a heading works in both places.
    anchor: {
      slugify: (heading) =>
        heading.toLowerCase().replace(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-')
    }
  },
  themeConfig: {
    logo: '/icon.svg',
    search: { provider: 'local' },
    nav: [
      { text: 'Quick start', link: '/getting-started/quick-start' },
      { text: 'Production app', link: '/getting-started/tutorial' },
      { text: 'API', link: '/reference/server-api' },
      { text: 'All pages', link: '/pages' }
    ],
    sidebar: buildSidebar(),
    outline: [2, 3]
  }
})
