#!/usr/bin/env bash
# install.sh CLIENT [MODULE...]: the current version of a client from PyPI, in a virtual environment of its own,
# $CACHE/CLIENT. What is there already stays; UPGRADE=1 brings the newest. Prints "version: X" last.
set -euo pipefail
client=$1
cache=${CACHE:-$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)/.cache}
dir=$cache/$client
mkdir -p "$cache"
exec 9>"$cache/$client.lock" && flock 9

# An interrupted installation can leave an interpreter without pip, so only the stamp shows a usable environment.
if [ ! -e "$dir/stamp" ] || [ ! -x "$dir/bin/python" ]; then
  rm -rf "$dir" && python3 -m venv "$dir" >&2
fi
if [ ! -e "$dir/stamp" ] || [ -n "${UPGRADE:-}" ]; then
  "$dir/bin/python" -m pip install -q --upgrade "$@" >&2
  touch "$dir/stamp"
fi
echo "version: $("$dir/bin/python" -c 'import importlib.metadata, sys; print(importlib.metadata.version(sys.argv[1]))' "$client")"
