name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  suite:
    strategy:
      fail-fast: false
      matrix:
        suite: [lint, types, peers, long, released, test, oldest-node]
    uses: ./.github/workflows/suite.yml
    with:
      suite: ${{ matrix.suite }}

  portability:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    # Remove this once the tests are known to pass on both systems.
    continue-on-error: true
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: ^26.12.0
          cache: npm
      - run: npm ci
      - run: npm test
        env:
          # Skips the tests whose broker or browser is not installed, instead of failing them.
          CI: 'false'
