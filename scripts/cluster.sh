#!/usr/bin/env bash
# Three brokers that share a directory and serve a volume each, to try a cluster on this machine:
#   cluster.sh start   clients connect to 127.0.0.1:9093, or 9094, or 9095; the data is in ./ottla-cluster
#   cluster.sh kill    kills the controller with kill -9; start brings it back
#   cluster.sh stop    stops all brokers, and keeps the data
# It uses bin/ottla, and builds it if it is missing. Set CLUSTER_DIR to keep the data in another directory.
set -euo pipefail
cd "$(dirname "$0")/.."
ottla=bin/ottla
dir=${CLUSTER_DIR:-ottla-cluster}
ports=(9093 9094 9095)

running() { # PORT: prints the pid of the broker on that port, if it is running
  local pid
  pid=$(cat "$dir/$1.pid" 2>/dev/null) && [ "$(ps -o args= -p "$pid" 2>/dev/null | grep -c -- "--listen 127.0.0.1:$1 ")" = 1 ] && echo "$pid"
}

status() { "$ottla" cluster status --store "$dir/store" 2>/dev/null; }

controller() { # prints the port of the controller; with one volume, its state is just "serves"
  status | awk 'found {sub(/.*:/, ""); print} {found = /^broker [0-9]+  serves(  |, | volume.* as controller)/}' | head -n 1
}

spread() { # succeeds if all brokers run, and the volumes are spread evenly over those that are not drained
  status | awk -v want=${#ports[@]} '
    /^broker [0-9]+  (serves|stands by)/ {live++; if (!/drained/) count[$2] = 0}
    /^volume [0-9]+ of [0-9]+  broker / {count[$6]++; served++}
    /^growing to |no live owner/ {waiting = 1}
    END {
      for (a in count) for (b in count) if (count[a] > count[b] + 1) waiting = 1
      exit (waiting || !served || live < want)
    }'
}

start() {
  [ -x "$ottla" ] || go build -o "$ottla" ./cmd/ottla
  mkdir -p "$dir"
  for port in "${ports[@]}"; do
    running "$port" >/dev/null && continue
    nohup "$ottla" serve --store "$dir/store" --listen "127.0.0.1:$port" --data "$dir/$port" --http off \
      --set "store.volumes=${#ports[@]}" >>"$dir/$port.log" 2>&1 </dev/null &
    echo $! >"$dir/$port.pid"
  done
  local deadline=$((SECONDS + 60))
  while ((SECONDS < deadline)); do
    if spread; then
      echo "three brokers are running; clients connect to 127.0.0.1:${ports[0]}, ${ports[1]} or ${ports[2]}; the logs are $dir/*.log"
      return
    fi
    sleep 0.1
  done
  echo "the brokers have not all started to serve; their logs end with:" >&2
  tail -n 3 "$dir"/*.log >&2
  return 1
}

kill_controller() {
  local port
  port=$(controller)
  [ -n "$port" ] || { echo "no broker is the controller" >&2; return 1; }
  kill -9 "$(running "$port")"
  echo "the controller at 127.0.0.1:$port was killed while it served"
}

stop() {
  local pid pids=()
  for port in "${ports[@]}"; do
    if pid=$(running "$port"); then
      kill "$pid"
      pids+=("$pid")
    fi
  done
  for pid in "${pids[@]}"; do
    while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done
  done
}

case ${1:-} in
  start | stop) "$1" ;;
  kill) kill_controller ;;
  *)
    sed -n '2,5s/^# *//p' "$0" >&2
    exit 2
    ;;
esac
