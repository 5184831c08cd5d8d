// What a page would bundle. react.ts bundles this file.
export * as query from '@tanstack/react-query'
export { default as React } from 'react'
export { createRoot } from 'react-dom/client'
export { renderToString } from 'react-dom/server'
export * as hooks from '../../../src/react/index.ts'
