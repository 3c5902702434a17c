# Runs the remedies exactly as a report prints them, without Kafka's scripts on the PATH. Sourced by run.sh.

# remedies VERSION causes a leak, gets a report, and runs the command, check and undo of each remedy.
remedies() {
  local d=$work/broker address id client="Apache Kafka $1, remedies" version=$1 topic=ottla-storm-remedies
  local -a properties=(allow.everyone.if.no.acl.found=true super.users=User:ANONYMOUS "authorizer.class.name=$(authorizer "$1")")
  kafka_start "$1" "$d" $heap "${properties[@]}"
  storm --topic $topic -n 20000 -p 3 --topic-config retention.ms=3600000
  begin leak "$ottla" storm -b "$address" --rate 200 --topic $topic --reuse-topic -n 100000 --max-seconds 60 -o json
  reported "$1"
  ended leak
  check "the report has the remedies for this version" has_remedies "$1"
  pasting "$d"
  while read -r id; do
    check "$id does as printed, and is taken back as printed" pasted "$id"
  done < <(judge_remedies)
}

# has_remedies VERSION fails if the report lacks a remedy that must be tested, as it does if the leak is not confirmed.
has_remedies() {
  local id ids
  local -a want=(R3-client R2-requests R1-delete-topic)
  if kafka_below "$1" 3.4; then want+=(R1-transactional); else want+=(R1-expiration); fi
  if kafka_below "$1" 2.4; then want+=(R1-trim); fi
  kafka_below "$1" 2.8 || want+=(R2-connections R2-refuse)
  ids=$(REMEDIES='' judge_remedies)
  for id in "${want[@]}"; do
    grep -qxF -- "$id" <<<"$ids" || { echo "$id is not among: ${ids//$'\n'/ }"; return 1; }
  done
}

# only_ottla DIR provides ottla for the printed commands, and sets the variables that an administrator would set.
only_ottla() {
  mkdir -p "$work/bin"
  ln -sf "$ottla" "$work/bin/ottla"
  printf -v RESTART '%q stop %q && START_SECONDS=%q %q resume %q' "$harness" "$1" "${START_SECONDS:-180}" "$harness" "$1"
  export RESTART SERVER_PROPERTIES=$1/server.properties
}

# pasting DIR is like only_ottla. Below Kafka 2.6 it also provides Kafka's scripts, because quotas are then set through
# ZooKeeper.
pasting() {
  local script
  only_ottla "$1"
  ZOOKEEPER=$(sed -n 's/^zookeeper.connect=//p' "$SERVER_PROPERTIES")
  export ZOOKEEPER
  kafka_below "$version" 2.6 || return 0
  for script in configs:Config topics:Topic acls:Acl delete-records:DeleteRecords; do
    printf '#!/usr/bin/env bash\nharness=%q\n%s\nkafka_tool %s "$@"\n' "$harness" "$(declare -f kafka_tool)" \
      "$version kafka.admin.${script#*:}Command" >"$work/bin/kafka-${script%:*}.sh"
    chmod +x "$work/bin/kafka-${script%:*}.sh"
  done
}

authorizer() { # VERSION
  if kafka_below "$1" 2.4; then
    echo kafka.security.auth.SimpleAclAuthorizer
  elif kafka_below "$1" 3.3; then
    echo kafka.security.authorizer.AclAuthorizer
  else
    echo org.apache.kafka.metadata.authorizer.StandardAuthorizer
  fi
}

# reported VERSION writes the report to $work/ill.json. This broker writes no request log, so the function adds the
# leaking client to the recorded scan as if it had been found there.
reported() {
  timeout 100 "$ottla" investigate -b "$address" --heap $heap --interval 6s -q --fail-on never -o json --record "$work/seen.json" >"$work/first.json"
  python3 - "$work/seen.json" <<'PY'
import json, sys
with open(sys.argv[1]) as f:
    scan = json.load(f)
scan["attributions"] = [{"from": "request log", "client_id": "payments-audit", "principal": "User:alice", "address": "127.0.0.1", "inits": 9000, "produces": 9000, "seconds": 60}]
with open(sys.argv[1], "w") as f:
    json.dump(scan, f)
PY
  timeout 60 "$ottla" investigate --replay "$work/seen.json" --remedies-for $topic -q --fail-on never -o json >"$work/ill.json"
}

# judge_remedies lists the ids of the remedies to test, in the order of the report. REMEDIES restricts the list. It
# omits preventive remedies, which need a repository, a build or a port, R0-measure, which needs a metrics URL,
# and those that crash.sh and line.sh test.
judge_remedies() {
  python3 - "$work/ill.json" <<'PY'
import json, os, sys
only = os.environ.get("REMEDIES", "").split()
for r in json.load(open(sys.argv[1]))["remedies"]:
    if r.get("command") and r["kind"] != "prevent" and r["id"] not in ("R1-crash-loop", "R1-snapshots", "R0-measure", "R0-logs", "R0-pod") and (not only or r["id"] in only):
        print(r["id"])
PY
}

# part ID FIELD prints one of a remedy's texts.
part() {
  python3 - "$work/ill.json" "$@" <<'PY'
import json, sys
path, name, field = sys.argv[1:]
print(next(r for r in json.load(open(path))["remedies"] if r["id"] == name).get(field, ""))
PY
}

# paste TEXT runs each line unchanged in a new bash, and stops at the first failure. PASTE_SECONDS (default 150) is the
# timeout of each line. For ottla investigate, exit codes up to 3 are verdicts, not failures. Most checks end with the
# same slow investigation, so it runs only once.
paste() {
  local line code
  while IFS= read -r line; do
    [[ $line != '#'* && -n $line ]] || continue
    ! grep -qxF -- "$line" "$work/looked" 2>/dev/null || continue
    code=0
    (cd "$work" && PATH=$work/bin:$PATH timeout "${PASTE_SECONDS:-150}" bash -c "$line") >"$work/paste.log" 2>&1 </dev/null || code=$?
    if [[ $line == 'ottla investigate '* && $code -le 3 ]]; then
      code=0
      printf '%s\n' "$line" >>"$work/looked"
    fi
    [ $code = 0 ] || { echo "exit code $code of: $line"; tail -n 4 "$work/paste.log"; return 1; }
  done <<<"$1"
}

# pasted ID runs a remedy's command, after which its check must pass, and its undo, after which the check must fail.
pasted() {
  local before=0 check
  [ "$1" != R1-trim ] || before=$(live)
  paste "$(part "$1" command)" && paste "$(part "$1" check)" || return 1
  case $1 in
    R1-trim)
      check=$(live)
      echo "entries: $before, then $check"
      [ "$check" -lt $((before / 2)) ]
      ;;
    R1-delete-topic)
      ! PATH=$work/bin:$PATH bash -c "$(part "$1" check)" 2>&1 | grep -E "^$topic( |\$)" || return 1
      await 60 paste "$(part "$1" undo)" || return 1
      PATH=$work/bin:$PATH bash -c "$(part "$1" check)" 2>&1 | grep -E "^$topic( |\$)"
      ;;
    R3-*) ;; # these remedies only show documentation
    *)
      paste "$(part "$1" undo)" || return 1
      check=$(part "$1" check)
      if [[ $check == *kafka-* ]]; then ! paste "${check%%$'\n'*}" >/dev/null || { echo "the check still passes after the undo"; return 1; }; fi
      ;;
  esac
}

# live prints the number of producer entries on the broker's heap.
live() {
  histogram "$work/broker" "$work/live.txt"
  python3 -c 'import sys; sys.path.insert(0, sys.argv[1]); import judge; print(judge.entries(sys.argv[2]))' "$here" "$work/live.txt"
}
