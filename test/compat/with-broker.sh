#!/usr/bin/env bash
# with-broker.sh PATH/TO/ottla [KEY=VALUE...] -- COMMAND...: runs the command with a broker of its own, on free loopback ports, in a
# temporary directory, with the configuration given. Ends as the command does. The command finds in its environment:
#   OTTLA                      the binary, for its client commands
#   BOOTSTRAP                  host:port of a listener that asks for nothing
#   BOOTSTRAP_SASL_PLAINTEXT   of one that asks for a login with SCRAM
#   BOOTSTRAP_SASL_SSL         of one that also encrypts
#   BOOTSTRAP_SSL              of one that encrypts and asks for a client certificate
#   SECRETS                    a directory with ca.pem, which signed the certificate of the broker and that of a client in client.pem and
#                              client.key, and with admin.properties, how the first user connects
#   BROKER_LOG, BROKER_PID     what the broker writes, and its process
# With CLUSTER=1 there are three brokers that share a directory, and the addresses are those of one that stands by.
# What clients may do is restricted where authorizer.class.name is given. The first user may do everything.
set -uo pipefail
OTTLA=$(realpath "$1")
shift
settings=()
while [ $# -gt 0 ] && [ "$1" != -- ]; do
  settings+=(--set "$1")
  shift
done
shift
data=$(mktemp -d "${TMPDIR:-/tmp}/ottla-compat-XXXXXX")
BROKER_LOG=$data/log
pids=()
trap '[ ${#pids[@]} = 0 ] || { kill "${pids[@]}" 2>/dev/null; wait "${pids[@]}" 2>/dev/null; }; rm -rf "$data"' EXIT

SECRETS=$data/secrets
mkdir -m 700 "$SECRETS"
certificates() (
  cd "$SECRETS" || exit
  new=(openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes)
  "${new[@]}" -x509 -days 2 -subj "/CN=Compatibility CA" -keyout ca.key -out ca.pem
  for name in broker client; do
    "${new[@]}" -subj "/CN=$name" -addext subjectAltName=IP:127.0.0.1 -keyout $name.key -out $name.csr &&
      openssl x509 -req -in $name.csr -CA ca.pem -CAkey ca.key -CAcreateserial -copy_extensions copy -days 2 -out $name.pem || exit
  done
)
certificates >"$data/openssl.log" 2>&1 || { cat "$data/openssl.log" >&2; exit 1; }

password=first-of-all
# serve starts a broker, and returns when its log has a line that matches. Its ports are those from FIRST on; 0: any that are free.
serve() { # NAME FIRST LINE [ARGUMENT...]
  local log=$data/$1 listeners='' port=$2 protocol
  for protocol in PLAINTEXT SASL_PLAINTEXT SASL_SSL SSL; do
    listeners+=,$protocol://127.0.0.1:$port
    [ "$port" = 0 ] || port=$((port + 1))
  done
  OTTLA_BOOTSTRAP_USER=admin:$password "$OTTLA" serve --data "$log.data" --http off --listen "${listeners#,}" \
    --set "ssl.keystore.location=$SECRETS/broker.pem,$SECRETS/broker.key" --set "ssl.truststore.location=$SECRETS/ca.pem" --set ssl.client.auth=required \
    "${settings[@]}" "${@:4}" >"$log" 2>&1 </dev/null &
  pids+=($!)
  for _ in $(seq 300); do
    ! grep -qs "$3" "$log" || return 0
    kill -0 $! 2>/dev/null || break
    sleep 0.1
  done
  tail -5 "$log" >&2
  exit 1
}
if [ -z "${CLUSTER:-}" ]; then
  serve log 0 msg=ready
  ports=$(sed -n 's/.* msg=ready listeners="\([^"]*\)".*/\1/p' "$BROKER_LOG")
else
  first=$((20000 + RANDOM % 10000)) # below those that the system gives to clients
  serve log $first msg=ready --store "$data/store"
  serve second $((first + 4)) 'stands by' --store "$data/store"
  serve third $((first + 8)) 'stands by' --store "$data/store"
  ports=$(seq -s ' ' -f 127.0.0.1:%g $((first + 8)) $((first + 11)))
fi
read -r BOOTSTRAP BOOTSTRAP_SASL_PLAINTEXT BOOTSTRAP_SASL_SSL BOOTSTRAP_SSL <<<"$ports"
cat >"$SECRETS/admin.properties" <<END
bootstrap.servers=$BOOTSTRAP_SASL_SSL
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=$SECRETS/ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="$password";
END
export BROKER_PID=${pids[0]}
export OTTLA SECRETS BROKER_LOG BOOTSTRAP BOOTSTRAP_SASL_PLAINTEXT BOOTSTRAP_SASL_SSL BOOTSTRAP_SSL
"$@"
code=$?
kill -0 "${pids[0]}" 2>/dev/null || { echo "the broker is gone:" >&2; tail -20 "$BROKER_LOG" >&2; exit 1; }
exit $code
