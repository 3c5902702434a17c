#!/usr/bin/env bash
# Runs the tests of this directory with Helm, kubectl, etcd and an API server from conda-forge, which it installs into
# CACHE (test/compat/.cache) first. The arguments go to `go test`. KUBERNETES_BIN names another directory with the four.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
if [ -z "${KUBERNETES_BIN:-}" ]; then
  helm=4.2.0 kubernetes=1.34.3 etcd=3.4.16
  dir=$(realpath -m "${CACHE:-test/compat/.cache}/kubernetes-$kubernetes-helm-$helm-etcd-$etcd")
  source .ci/toolchains.sh
  install_from_conda "$dir" "kubernetes-helm=$helm" "kubernetes-"{server,client}"=$kubernetes" "etcd=$etcd" || {
    echo "failed to install the programs of Kubernetes: install micromamba, or set KUBERNETES_BIN" >&2
    exit 1
  }
  export KUBERNETES_BIN=$dir/bin
fi
CGO_ENABLED=0 exec go test -vet=off -count=1 -timeout 15m ./deploy/test "$@"
