#!/usr/bin/env bash
# Runs `npm test` on each given version of Node: `npm run test:node -- 26.1.0 26.10.0`.
# Node comes from conda-forge if micromamba is installed, and otherwise from the npm registry.
set -euo pipefail
cd "$(dirname "$0")/.."
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

# install_node VERSION PREFIX: prints the path of the program
install_node () {
  if command -v micromamba >/dev/null; then
    micromamba create --quiet --yes --prefix "$2" --channel conda-forge "nodejs=$1" >&2 &&
      echo "$2/bin/node"
  else
    npx --yes --package "node@$1" node --print process.execPath
  fi
}

status=0
for version in "$@"; do
  program=$(install_node "$version" "$folder/$version")
  # Only `node` goes on the PATH, not the other programs that were installed with it.
  ln -sf "$program" "$folder/node"
  echo "# Node $("$folder/node" --version)"
  PATH="$folder:$PATH" npm test || status=1
done
exit "$status"
