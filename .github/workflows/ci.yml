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
        suite: [lint, types, peers, long, released, test, node-22, node-24, node-26]
    uses: ./.github/workflows/suite.yml
    with:
      suite: ${{ matrix.suite }}
