version: 2

updates:
  - package-ecosystem: npm
    directories: [/, /docs, /test/example/protocols/clients]
    schedule:
      interval: monthly
    # The ranges in package.json state what users may install.
    versioning-strategy: lockfile-only
    commit-message:
      prefix: chore(deps)
    groups:
      packages:
        patterns: ['*']

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    commit-message:
      prefix: chore(deps)
    groups:
      actions:
        patterns: ['*']
