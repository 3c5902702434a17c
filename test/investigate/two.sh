# Two applications that leak at the same time, beside a healthy load and on a small heap: each is a finding of its own, while the broker runs and
# in what is left of it. What is printed against them works with ottla alone. Sourced by run.sh.

# two VERSION: mails leaks for a minute, then receipts too, more slowly. Their applications have addresses of their own.
two() {
  local d=$work/broker address heap=256m version=$1 client="Apache Kafka $1, two leaks" ending n measured_at
  local -A since=()
  log "two leaks on Kafka $1 begin"
  kafka_start "$1" "$d" $heap log.index.size.max.bytes=65536 controlled.shutdown.enable=false zookeeper.session.timeout.ms=6000
  only_ottla "$d"
  export LOG_DIR=$d/logs
  ln -sf server.log "$LOG_DIR/kafka-request.log"
  healthy_load -duration 30m -transactions=false # a transactional producer does not survive every restart of a broker
  sleep 20 # what began a moment before a leak cannot be told from it
  application mails mail-gateway 127.0.0.2 120
  sleep 60
  await 300 leaked 2500 mails || log "mails leaks slowly: $(tail -n 1 "$work/mails.log")"
  histogram "$d" "$work/histogram-one.txt"
  application receipts billing 127.0.0.3 60
  await 300 leaked 1000 receipts || log "receipts leaks slowly: $(tail -n 1 "$work/receipts.log")"
  check "where nothing tells which applications it is, the report has the command that would" asks_who_two
  check "that command runs as printed" paste "$(printed nobody R0-who command)"
  check "investigate finds a storm" look two 2 --logs "$LOG_DIR/kafka-request.log"
  histogram "$d" "$work/histogram-two.txt"
  measured_at=$(date +%s)
  for n in mails receipts; do cp "$work/$n.log" "$work/$n-then.log"; done
  check "both leaks are findings, the larger first, and nothing healthy is" two_topics
  check "each is its application's" two_applications
  check "each has its own beginning, within a minute" two_beginnings
  check "each has its part of the heap, within 25 % of what the JVM shows" two_parts
  check "kill -9 leaves the same two findings" two_remains "$d"
  while read -r n; do
    check "$(printed two "$n" id) does as printed, and is taken back as printed" applied "$n"
  done < <(applicable two)
  ended mails # as an application is that makes way for a better version
  check "--verify-fix tells the application that was repaired from the other" half_repaired
  ended receipts
  check "--verify-fix sees that both leaks are over and their memory is free" repaired
  ended healthy
  check "long-lived producers have not noticed" unharmed
  "$harness" kill "$d"
  [ "$1" != 4.3.1 ] || two_deaths
}

# only_ottla DIR prepares for what a report prints: no script of Kafka is there, and what only an administrator knows is in variables.
only_ottla() {
  mkdir -p "$work/bin"
  ln -sf "$ottla" "$work/bin/ottla"
  printf -v RESTART '%q stop %q && START_SECONDS=%q %q resume %q' "$harness" "$1" "${START_SECONDS:-180}" "$harness" "$1"
  export RESTART SERVER_PROPERTIES=$1/server.properties
}

# application TOPIC CLIENT_ID ADDRESS RATE [OPTION...] begins one that leaks; since[TOPIC] is when.
application() {
  begin "$1" "$all/leaky" -bootstrap "$address" -topic "$1" -client-id "$2" -from "$3" -rate "$4" -partitions 4 -duration 30m "${@:5}"
  await 120 leaked 1 "$1" || { log "$2 does not leak: $(tail -n 1 "$work/$1.log")"; return 1; }
  since[$1]=$(leaks_since "$1")
}

# printed OUT WHICH FIELD is a text of a remedy in a verdict: of the first with that id, or, as several may have one, of the one with that number.
printed() {
  python3 - "$work/$1.json" "$2" "$3" <<'PY'
import json, sys
path, which, field = sys.argv[1:]
print(next(r for n, r in enumerate(json.load(open(path))["remedies"]) if which in (str(n), r["id"])).get(field, ""))
PY
}
# applicable OUT lists the numbers of the remedies that can be pasted here: those that prevent need a repository or a port of their own, and no
# broker dies again at each start.
applicable() {
  python3 - "$work/$1.json" <<'PY'
import json, sys
for n, r in enumerate(json.load(open(sys.argv[1]))["remedies"]):
    if r.get("command") and r["kind"] != "prevent" and r["id"] != "R1-crash-loop":
        print(n)
PY
}

asks_who_two() {
  look nobody 2 && judge "$work/nobody.json" '{[r["id"] for r in v["remedies"]]}' '"R0-who" in [r["id"] for r in v["remedies"]]'
}

# The verdict on both.
two_topics() {
  judge "$work/two.json" '{[s["name"] for s in v["suspects"]]} == ["mails", "receipts"]' '{v["onset"].get("new_topics")}' \
    'all(name in ("mails", "receipts") for name in v["onset"].get("new_topics", []))' 'all(s["onset"].get("new_topics", []) in ([], [s["name"]]) for s in v["suspects"])'
}
two_applications() {
  judge "$work/two.json" '{[[w["what"] + " " + w["name"] for w in s["who"]] for s in v["suspects"]]}' \
    '[[w["name"] for w in s["who"] if w["what"] == "client id"] for s in v["suspects"]] == [["mail-gateway"], ["billing"]]'
}
two_beginnings() {
  ARG_mails=${since[mails]} ARG_receipts=${since[receipts]} judge "$work/two.json" \
    '{[round(at(s["onset"]["at"]) - began) for s, began in zip(v["suspects"], [mails, receipts])]}' \
    '[s["onset"]["known"] for s in v["suspects"]] == [True, True]' \
    'all(abs(at(s["onset"]["at"]) - began) < 60 for s, began in zip(v["suspects"], [mails, receipts]))' \
    'all(at(s["onset"]["earliest"]) - 2 <= began <= at(s["onset"]["latest"]) + 2 for s, began in zip(v["suspects"], [mails, receipts]))'
}
# What an application's producers take is their number at the time of the verdict, by its own log, times the size of an entry between histograms.
two_parts() {
  local then='[pushed(logs + "/" + s["name"] + "-then.log", measured, at(v["at"])) * entry_bytes(*histograms.split()) for s in v["suspects"]]'
  ARG_logs=$work ARG_measured=$measured_at ARG_histograms="$work/histogram-one.txt $work/histogram-two.txt" judge "$work/two.json" \
    '{[s["frees"]["bytes"] for s in v["suspects"]]}' "{$then}" "all(near(s['frees']['bytes'], part, 0.25) for s, part in zip(v['suspects'], $then))" \
    'all(near(s["frees"]["heap_share"], s["frees"]["bytes"] / 2**28, 0.01) for s in v["suspects"])'
}

# two_remains DIR: the broker ends as by a power cut, and comes back. ZooKeeper forgets it meanwhile.
two_remains() {
  local code=0
  kill -9 "$(cat "$1/pid")"
  autopsy remains "$1/data" "$1/logs/server.log" "$work/histogram-one.txt" "$work/histogram-two.txt" &&
    two_found remains "$(made mails)" "$(made receipts)" '{[[w["name"] for w in l["who"] if w["what"] == "client id"] for l in v["leaks"]]} == [["mail-gateway"], ["billing"]]' || code=1
  [ ! -e "$1/zookeeper" ] || sleep 10
  "$harness" resume "$1" || return 1
  return $code
}

# births TOPIC: producers a second that its application made of late.
births() { grep -o '^ *[0-9]* s *[0-9]*' "$work/$1.log" | tail -n 6 | awk 'NR == 1 {s = $1; n = $3} END {printf "%.0f\n", ($3 - n) / ($1 - s)}'; }

leaking() { [ "$(births mails)" -gt 2 ] && [ "$(births receipts)" -gt 2 ]; }

# applied N runs command, check and undo of a remedy. A throttle leaves less than half of the births, until it is taken back; that on requests only
# slows them somewhat, as the report says.
applied() {
  local before after n
  await 60 leaking || { echo "the applications did not leak before: $(tail -qn 1 "$work"/{mails,receipts}.log)"; return 1; }
  before=($(births mails) $(births receipts))
  paste "$(printed two "$1" command)" || return 1
  sleep 8
  after=($(births mails) $(births receipts))
  echo "births a second of mails: ${before[0]}, then ${after[0]}; of receipts: ${before[1]}, then ${after[1]}"
  if [ "$(printed two "$1" kind)" = throttle ] && [ "$(printed two "$1" id)" != R2-requests ]; then
    for n in 0 1; do [ $((2 * after[n])) -lt "${before[n]}" ] || return 1; done
  fi
  paste "$(printed two "$1" check)" && paste "$(printed two "$1" undo)"
}

half_repaired() {
  local code=0
  verify half || code=$?
  judge "$work/half.json" '{v["sentence"]}' '"receipts still leaks" in v["sentence"] and "mails" not in v["sentence"]' 'not v["births_stopped"]' && [ $code != 0 ]
}
# repaired: their topics are deleted for good, so that nobody waits for what is left.
repaired() {
  local code=0
  paste "$(printed two R1-delete-topic command)" || return 1
  verify whole || code=$?
  judge "$work/whole.json" '{v["sentence"]}' '{[p["entries"] for p in v["points"]]}' 'v["births_stopped"] and v["entries_falling"]' && [ $code = 0 ]
}
verify() { timeout 60 "$ottla" investigate -b "$address" --heap $heap --interval 6s -q -o json --verify-fix "$work/two.scan.gz" >"$work/$1.json" 2>"$work/$1.err"; }

# two_found OUT ENTRIES ENTRIES [EXPRESSION...]: what an autopsy says of both, which have left about so many entries.
two_found() {
  ARG_mails=${since[mails]} ARG_receipts=${since[receipts]} ARG_many=$2 ARG_fewer=$3 judge "$work/$1.json" \
    '{[l["name"] for l in v["leaks"]]} == ["mails", "receipts"]' \
    '{[round(at(l["onset"]["at"]) - began) for l, began in zip(v["leaks"], [mails, receipts])]}' \
    'all(abs(at(l["onset"]["at"]) - began) < 60 for l, began in zip(v["leaks"], [mails, receipts]))' \
    '{[l["heap_share"] for l in v["leaks"]]}' 'near(v["leaks"][0]["heap_share"], {many / (many + fewer)}, 0.25)' \
    'near(v["leaks"][1]["heap_share"], {fewer / (many + fewer)}, 0.25)' "${@:4}"
}
made() { grep -o '[0-9]* producers' "$work/$1.log" | tail -n 1 | cut -d' ' -f1; }

# two_deaths: on a new broker each producer writes to all partitions of its topic. After some minutes what both have left takes more than the heap that
# the broker is started with again.
two_deaths() {
  local d=$work/dying
  kafka_start "$version" "$d" $heap log.index.size.max.bytes=65536
  application mails mail-gateway 127.0.0.2 20 -partitions 200 -spread 200
  sleep 60
  await 200 leaked 1000 mails || log "mails leaks slowly: $(tail -n 1 "$work/mails.log")"
  application receipts billing 127.0.0.3 20 -partitions 100 -spread 100
  await 200 leaked 1000 receipts || log "receipts leaks slowly: $(tail -n 1 "$work/receipts.log")"
  histogram "$d" "$work/histogram-before.txt"
  "$harness" kill "$d"
  ended mails
  ended receipts
  check "both leaks leave more than a smaller heap can take" out_of_memory "$d"
  "$harness" kill "$d"
  check "an OutOfMemoryError leaves the same two findings" two_dead "$d"
}
out_of_memory() { # DIR
  ! KAFKA_HEAP_OPTS=-Xmx128m JVM_OPTS=-XX:+ExitOnOutOfMemoryError START_SECONDS=180 "$harness" resume "$1" >"$work/restart.log" 2>&1 || { echo "it starts"; return 1; }
  grep -h OutOfMemoryError "$1/stdout.log" "$1/logs/server.log" | tail -n 1 | grep .
}
two_dead() {
  remains dead "$1/data" "$1/logs/server.log" "$1/stdout.log" "$work/histogram-before.txt" &&
    two_found dead $((2 * $(made mails))) "$(made receipts)" '{v["heap"].get("died")} == True'
}
