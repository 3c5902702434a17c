#!/usr/bin/env bash
# Installs a peer of the registry into test/compat/.cache/registry, unless it is there: prepare.sh python|node|java|karapace
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
dir=$here/../../compat/.cache/registry/$1

install_python() {
  python3 -m venv .
  bin/python -m pip install -q --no-compile -r "$here/../console/requirements.txt"
}

install_node() {
  echo '{"private": true}' >package.json
  npm install --no-audit --no-fund --silent --ignore-scripts @confluentinc/schemaregistry@1.10.1
}

install_java() {
  cat >pom.xml <<'POM'
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>ottla</groupId><artifactId>registry</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.avro</groupId><artifactId>avro</artifactId><version>1.12.2</version></dependency>
  </dependencies>
</project>
POM
  mvn -q -B dependency:copy-dependencies -DoutputDirectory=libs
}

# Karapace is in no package registry, so this needs its Git repository, or a copy of it in KARAPACE_GIT. It needs Python
# 3.12, which micromamba provides. Apache's Avro library stands in for Karapace's fork of it.
install_karapace() {
  git clone -q --no-checkout "${KARAPACE_GIT:-https://github.com/Aiven-Open/karapace}" source
  git -C source checkout -q 6.2.0
  micromamba create -q -y -p "$PWD/env" --override-channels -c conda-forge python=3.12 pip
  grep -v '^avro @' source/requirements/requirements.txt | sed 's/\[.*\]//' >requirements.txt
  env/bin/python -m pip install -q --no-compile --no-deps -r requirements.txt avro==1.12.2
  echo '__version__ = version = "6.2.0"' >source/src/karapace/version.py
  # This module loads a Go library for an optional formatter of Protobuf, which is off by default.
  sed -i '/^spec = /,/^lib.CheckCompatibility.restype/d' source/src/karapace/core/protobuf/protopace/protopace.py
}

stamp=$(declare -f "install_$1" | cat - "$here/../console/requirements.txt" | cksum)
if [ "$(cat "$dir/stamp" 2>/dev/null)" != "$stamp" ]; then
  rm -rf "$dir"
  mkdir -p "$dir"
  cd "$dir"
  "install_$1" >&2
  echo "$stamp" >stamp
fi
