#!/usr/bin/env bash
# Runs the version of Helm that deploy/test/run.sh pins, and installs it first if needed.
set -euo pipefail
root=$(dirname "$0")/../../..
version=$(sed -n 's/^ *helm=\([0-9.]*\).*/\1/p' "$root/deploy/test/run.sh")
exec bash "$root/scripts/tool.sh" helm.sh/helm/v4/cmd/helm "${version:?deploy/test/run.sh pins no Helm}" "$@"
