#!/usr/bin/env bash
# Prints the directories of the packages that go.mod hides from the pattern ./...: programs.sh [-tags TAGS] [-f FORMAT]
# Run it in the root of the repository. The flags are those of go list. No pattern can match these packages.
set -euo pipefail
ignored=$(sed -n '/^ignore (/,/^)/s|^\t\./|./|p' go.mod)
# Like the go command, this skips test data, hidden directories and other modules.
directories=$(find $ignored -type d \( -name '.?*' -o -name testdata -o -name node_modules -o -exec test -e '{}/go.mod' \; \) \
  -prune -o -name '*.go' -printf '%h\n' | LC_ALL=C sort -u)
# A directory whose files are all excluded by build constraints has no package name.
"${GO:-go}" list -e -find -f '{{if .Name}}{{.ImportPath}}{{end}}' "$@" $directories | sed 's|^ottla/|./|'
