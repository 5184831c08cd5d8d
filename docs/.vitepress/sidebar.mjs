import { readFileSync } from 'node:fs'

/**
 * Builds the sidebar from the table of contents in index.md, so that the pages are listed in one
 * place. Each heading there becomes a group, and each table row that starts with a link an item.
 */
export function buildSidebar () {
  const index = readFileSync(new URL('../index.md', import.meta.url), 'utf8')
  const [, ...sections] = index.split(/^## /m)
  return sections.map((section) => ({
    text: section.slice(0, section.indexOf('\n')),
    collapsed: false,
    items: [...section.matchAll(/^\| \[(.+?)\]\((.+?)\.md\)/gm)]
      .map(([, text, page]) => ({ text, link: `/${page.replace('../', 'repository/')}` }))
  }))
}
