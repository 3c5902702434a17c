#!/usr/bin/env bash
# The steps that main.go runs before the walk: prepare.sh STEP. OTTLA is the binary, and BOOTSTRAP the broker.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cache=$here/../../compat/.cache/console

# tools installs Chromium, its driver and nginx if they are missing, and checks the types of the console's scripts.
tools() {
  command -v chromium >/dev/null || { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends chromium fonts-liberation; } >&2
  command -v nginx >/dev/null || { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends nginx; } >&2
  if ! cmp -s "$here/package.json" "$cache/installed.json"; then
    mkdir -p "$cache"
    (cd "$cache" && cp "$here/package.json" . && npm install --no-audit --no-fund --silent >&2 && cp package.json installed.json)
  fi
  cp "$here/walk.mjs" "$cache/"
  "$cache/node_modules/.bin/tsc" --noEmit --allowJs --checkJs --strict --target es2022 --lib es2022,dom,dom.iterable "$here/../../../internal/console/static/"*.js
  echo "PASS the types of the scripts"
}

# serializers installs Confluent's Python client if it is missing, and checks the types of schemas.py.
serializers() {
  local venv=$cache/python
  if ! cmp -s "$here/requirements.txt" "$venv/requirements.txt"; then
    python3 -m venv "$venv"
    "$venv/bin/python" -m pip install -q -r "$here/requirements.txt" >&2
    cp "$here/requirements.txt" "$venv/"
  fi
  "$venv/bin/python" -m mypy --strict --no-site-packages --ignore-missing-imports --cache-dir "$venv/mypy" "$here/schemas.py"
}

# orders creates a topic with orders, and a consumer group and a share group that lag.
orders() {
  "$OTTLA" topic create orders --partitions 3 -b "$BOOTSTRAP" >/dev/null
  seq 3000 | awk '{printf "order-%d|{\"id\":%d,\"customer\":\"%s\",\"items\":%d,\"total\":%.2f}\n", $1, $1, $1 == 1234 ? "Zebulon" : $1 % 2 ? "alice" : "bob", $1 % 5 + 1, $1 % 97 * 1.7 + 4}' |
    "$OTTLA" produce orders --key-separator '|' -b "$BOOTSTRAP"
  # Wait until a new cluster has a group coordinator.
  "$OTTLA" consume orders --group billing --from start -n 1 -b "$BOOTSTRAP" >/dev/null
  "$OTTLA" group --reset-offsets --group billing --topic orders --to-offset 300 --execute -b "$BOOTSTRAP" >/dev/null
  "$OTTLA" group alter packers --set share.auto.offset.reset=earliest -b "$BOOTSTRAP" >/dev/null
  "$OTTLA" consume orders --share packers -n 700 -b "$BOOTSTRAP" >/dev/null
}

# troubles creates a queue whose only job becomes a dead letter, and a stopped group that has lost 50 records.
troubles() {
  local group=com.example.accounting.nightly_invoice_export.production.eu_central_1
  ottla() { "$OTTLA" "$@" -b "$BOOTSTRAP"; }
  ottla topic create images invoices >/dev/null
  ottla topic create dlq.images --set errors.deadletterqueue.group.enable=true >/dev/null
  ottla group alter resizers --set errors.deadletterqueue.topic.name=dlq.images \
    --set share.auto.offset.reset=earliest --set share.delivery.count.limit=2 >/dev/null
  echo 'resize 1.png' | ottla produce images
  for _ in 1 2; do ottla consume images --share resizers -n 1 >/dev/full 2>/dev/null || true; done
  seq 100 | ottla produce invoices
  ottla group reset-offsets "$group" --topic invoices --to-offset 10 --execute >/dev/null 2>&1
  ottla topic delete-records invoices:0:60 >/dev/null
}

# accounts creates two topics, and two users with ACLs for one of them.
accounts() {
  local admin=(-b "$BOOTSTRAP" -X user=admin -X pass=admin -X sasl.mechanism=SCRAM-SHA-512)
  for topic in orders salaries; do
    "$OTTLA" topic create $topic "${admin[@]}" >/dev/null
    echo "first of $topic" | "$OTTLA" produce $topic "${admin[@]}"
  done
  for user in reader writer; do NEW_PASSWORD=$user "$OTTLA" user add $user "${admin[@]}" >/dev/null; done
  "$OTTLA" acl add --user reader --operation read --topic orders "${admin[@]}" >/dev/null
  "$OTTLA" acl add --user writer --operation read,write --topic orders "${admin[@]}" >/dev/null
}

# sso_types installs the scripts of the check of single sign-on, and checks their types.
sso_types() {
  cp "$here/sso.mjs" "$here/provider.mjs" "$cache/"
  (cd "$cache" && node_modules/.bin/tsc --noEmit --allowJs --checkJs --strict --skipLibCheck --target es2022 --module nodenext sso.mjs provider.mjs)
}

# teams creates a topic and a group that has lost records for each of two teams. The user olga may do everything, and
# ann and brief may read the data of one team. TOKEN is a file with the token of a super user.
teams() {
  ottla() { "$OTTLA" "$@" -b "$BOOTSTRAP" -X sasl.mechanism=OAUTHBEARER -X "sasl.oauthbearer.token.endpoint.url=file://$TOKEN" >/dev/null; }
  for team in orders:billing salaries:payroll; do
    ottla topic create "${team%:*}" --partitions 1
    seq 100 | ottla produce "${team%:*}"
    ottla consume "${team%:*}" --group "${team#*:}" --from start -n 10
    ottla topic delete-records "${team%:*}:0:60"
  done
  ottla acl add --user olga@example.com --operation all --topic '*' --group '*' --cluster
  for user in ann brief; do ottla acl add --user "$user@example.com" --operation read --topic orders --group billing; done
}

"$1"
