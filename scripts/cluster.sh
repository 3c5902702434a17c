#!/usr/bin/env bash
# Three brokers that share a directory, to try a cluster on this machine:
#   cluster.sh start   clients connect to 127.0.0.1:9093, or 9094, or 9095; the data is in ./ottla-cluster
#   cluster.sh kill    kills the serving broker with kill -9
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

serving() { # prints the port of the broker that serves
  "$ottla" cluster status --store "$dir/store" 2>/dev/null | awk '/^broker [0-9]+ +serves / {found = 1; next} found {sub(/.*:/, ""); print; exit}'
}

start() {
  [ -x "$ottla" ] || go build -o "$ottla" ./cmd/ottla
  mkdir -p "$dir"
  for port in "${ports[@]}"; do
    running "$port" >/dev/null && continue
    nohup "$ottla" serve --store "$dir/store" --listen "127.0.0.1:$port" --data "$dir/$port" --http off >>"$dir/$port.log" 2>&1 </dev/null &
    echo $! >"$dir/$port.pid"
  done
  for _ in {1..300}; do
    if "$ottla" topic list -b "127.0.0.1:${ports[0]}" --timeout 5s >/dev/null 2>&1; then
      echo "three brokers are running; clients connect to 127.0.0.1:${ports[0]}, ${ports[1]} or ${ports[2]}; the logs are $dir/*.log"
      return
    fi
    sleep 0.1
  done
  echo "the brokers do not respond; their logs end with:" >&2
  tail -n 3 "$dir"/*.log >&2
  return 1
}

kill_serving() {
  local port
  port=$(serving)
  [ -n "$port" ] || { echo "no broker is serving" >&2; return 1; }
  kill -9 "$(running "$port")"
  echo "the broker at 127.0.0.1:$port was killed while it served"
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
  kill) kill_serving ;;
  *)
    sed -n '2,5s/^# *//p' "$0" >&2
    exit 2
    ;;
esac
