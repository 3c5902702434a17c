#!/usr/bin/env bash
# Runs a tool, and installs it into the user's cache directory first if needed: tool.sh GO-PACKAGE VERSION [ARGUMENT...]
# Compiling golangci-lint takes minutes, so conda-forge's build of the same version is used where micromamba exists.
set -euo pipefail
package=$1 version=$2
name=$(basename "${package%/v[0-9]}") # without the major version of a module
shift 2
# A linter must not be built with an older Go than the code that it checks.
dir=${XDG_CACHE_HOME:-$HOME/.cache}/ottla/$name-$version-$(go env GOVERSION)

if [ ! -x "$dir/bin/$name" ]; then
  { command -v micromamba >/dev/null && micromamba create -q -y -p "$dir" --override-channels -c conda-forge "${name/#helm/kubernetes-helm}=$version"; } ||
    GOBIN=$dir/bin go install "$package@v$version"
fi
exec "$dir/bin/$name" "$@"
