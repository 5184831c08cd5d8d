# The suites that can fail without a commit, or that rarely find what the others miss.
name: Scheduled

on:
  schedule:
    - cron: '17 3 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suite:
    strategy:
      fail-fast: false
      matrix:
        suite: [campaigns, newest]
    uses: ./.github/workflows/suite.yml
    with:
      suite: ${{ matrix.suite }}
