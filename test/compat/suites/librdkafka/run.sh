#!/usr/bin/env bash
# librdkafka's own tests (its directory tests/, as it comes in the npm package of a client) against the broker of
# `test/harness/run.sh with`. It has 4 partitions for a new topic (num.partitions), creates topics by itself, follows access rules
# (authorizer.class.name), allows what no rule is about (allow.everyone.if.no.acl.found), and wants a new login after some seconds
# (connections.max.reauth.ms).
#   RESULTS   file that gets a JSON line for each test; without it the results are only printed
#   CACHE     where the tests are kept, compiled (default test/compat/.cache)
#   TESTS     only these, by number, with commas: TESTS=0011,0012; TESTS=share selects those of share groups
#   ARGS      more arguments for the test runner: ARGS=-P makes every producer idempotent
#   JOBS      tests at a time (default 3: most of them wait for time to pass)
# Tests that need no broker, or more than a broker like this has, are left out: skip.txt says which and why. parts.txt
# names the parts of a test of which others are left out, listeners.txt those that do not connect to $BOOTSTRAP.
# Every test that reads in groups runs once for each group protocol. Ends with code 1 after a failure.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
: "${SECRETS:?run it as the command of test/harness/run.sh with}"
cache=${CACHE:-$here/../../.cache}
mkdir -p "$cache/librdkafka-tests"
dir=$(cd "$cache/librdkafka-tests" && pwd)
export TEST_SECONDS=${TEST_SECONDS:-240}

has_libraries() { grep -q 'WITH_RAPIDJSON 1' "$dir/source/config.h" && grep -q 'WITH_ZSTD 1' "$dir/source/config.h"; }

build() {
  # Some tests read librdkafka's statistics with RapidJSON, and are empty without it. 0171 needs zstd.
  [[ -e /usr/include/rapidjson/schema.h && -e /usr/include/zstd.h ]] ||
    { apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends rapidjson-dev libzstd-dev; } >&2
  rm -f "$dir/stamp"
  # RapidJSON 1.1.0 has an error in a template that nothing instantiates, which newer versions of GCC reject by default.
  CXXFLAGS=-Wno-template-body bash "$here/../../librdkafka.sh" source @confluentinc/kafka-javascript@latest "$dir/source"
  has_libraries || { echo "RapidJSON or zstd does not compile; see $dir/source/config.log" >&2 && exit 1; }
  cd "$dir/source"
  # One broker has one replica.
  sed -i 's/\(create_topic_wait_exists(.*\), 3, 5000)/\1, 1, 5000)/' tests/*.c tests/*.cpp
  # Since TLS 1.3 a broker looks at the certificate of a client after the handshake, so that a refusal is an error of the transport.
  sed -i 's/event.err() != RdKafka::ERR__SSL &&/& event.err() != RdKafka::ERR__TRANSPORT \&\&/' tests/0097-ssl_verify.cpp
  { make -j "$(nproc)" libs && make -j "$(nproc)" -C tests test-runner && make -C tests/interceptor_test; } >"$dir/build.log" 2>&1 ||
    { tail -30 "$dir/build.log" >&2 && return 1; }
  touch "$dir/stamp"
}
exec 9>"$dir/lock" && flock 9
[ -e "$dir/stamp" ] && has_libraries || build
flock -u 9

runs=$(mktemp -d)
trap 'rm -rf "$runs"' EXIT
configuration() { # LISTENER BOOTSTRAP, and more lines from standard input
  { printf 'bootstrap.servers=%s\ntest.topic.prefix=rdkafkatest\ntest.topic.random=true\n' "$2" && cat; } >"$runs/$1.conf"
}
configuration plaintext "$BOOTSTRAP" </dev/null
# A user who is no super user: the tests restrict him.
user=tester password=tester-secret
NEW_PASSWORD=$password "$OTTLA" user add $user --config "$SECRETS/admin.properties" >/dev/null
configuration sasl_ssl "$BOOTSTRAP_SASL_SSL" <<END
security.protocol=sasl_ssl
ssl.ca.location=$SECRETS/ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.username=$user
sasl.password=$password
END
configuration ssl "$BOOTSTRAP_SSL" <<END
security.protocol=ssl
ssl.ca.location=$SECRETS/ca.pem
ssl.certificate.location=$SECRETS/client.crt
ssl.key.location=$SECRETS/client.key
ssl.key.password=$password
END
# The same certificates in other forms.
openssl x509 -in "$SECRETS/ca.pem" -outform DER -out "$runs/ca.der"
openssl x509 -in "$SECRETS/client.crt" -outform DER -out "$runs/client.der"
openssl pkcs12 -export -in "$SECRETS/client.crt" -inkey "$SECRETS/client.key" -certfile "$SECRETS/ca.pem" -passout pass:$password -out "$runs/client.p12"
export SSL_ca_der=$runs/ca.der SSL_all_cas_pem=$SECRETS/ca.pem SSL_pub_der=$runs/client.der SSL_pub_pem=$SECRETS/client.crt \
  SSL_priv_pem=$SECRETS/client.key SSL_pkcs=$runs/client.p12 SSL_password=$password

# What the tests call of a Kafka: its scripts, for which ottla stands in, and Java programs of their own.
bash "$here/../../jars.sh"
export KAFKA_PATH=$runs/kafka KAFKA_JARS=$here/../../.cache/libs BROKERS=$BOOTSTRAP
mkdir -p "$KAFKA_PATH/bin"
# A Java program takes more than a second to start: by then a client that has connected also has all metadata, which 0115 counts on.
# The other tests get no such delay: four of them would exceed the time limit of 0119.
script() { # NAME COMMAND
  printf '#!/bin/sh\n[ "$TESTS" != 0115 ] || sleep 1.5\nexec %s "$@"\n' "$2" >"$KAFKA_PATH/bin/$1"
  chmod +x "$KAFKA_PATH/bin/$1"
}
script kafka-acls.sh "$OTTLA kafka-acls.sh"
script kafka-topics.sh "$OTTLA kafka-topics.sh"
script kafka-run-class.sh "java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp \"\$CLASSPATH:$KAFKA_JARS/*\""
make -s -C "$dir/source/tests/java"

export TEST_KAFKA_VERSION=4.4.0 LIBRDKAFKA_RUNS=$runs
export LD_LIBRARY_PATH=$dir/source/src:$dir/source/src-cpp

cd "$dir/source/tests"
python3 "$here/tests.py" list test.c "$here" "${TESTS:-}" >"$runs/list"
one() { # LISTENER NUMBER PART PROTOCOL...: one after the other, as they would find each other's topics
  local listener=$1 number=$2 part=$3 protocol at quick=-Q parallel=1 seconds=$TEST_SECONDS
  shift 3
  [ "$part" = all ] || export SUBTESTS=$part
  [ "$number" != 0142 ] || quick= # has nothing that the runner takes for quick
  # Hardly any subtest of share groups counts as quick. Their deadlines assume the runner's default of -p5, which
  # multiplies them by 2.7. 0174 waits for tens of thousands of commits, one after the other.
  if [[ $part = *_share_* ]] || compgen -G "$number-share_*" >/dev/null; then quick= parallel=5 seconds=$((10 * seconds)); fi
  for protocol; do
    at=$LIBRDKAFKA_RUNS/$number.$part.$protocol
    RDKAFKA_TEST_CONF=$LIBRDKAFKA_RUNS/$listener.conf TESTS=$number TEST_CONSUMER_GROUP_PROTOCOL=$protocol TEST_REPORT=$at.json \
      timeout -k 5 "$seconds" ./test-runner -L $quick -p$parallel ${ARGS:-} >"$at.log" 2>&1 </dev/null || true
  done
}
export -f one
# One restricts for some seconds what all others may do to the cluster: it runs alone.
alone='0081 do_test_Describe '
{ grep "$alone" "$runs/list" || true; } | xargs -r -L 1 bash -c 'one "$@"' one
{ grep -v "$alone" "$runs/list" || true; } | xargs -r -P "${JOBS:-3}" -L 1 bash -c 'one "$@"' one
[ -z "${KEEP:-}" ] || cp -r "$runs" "$KEEP"
version=$(sed -n 's/^#define RD_KAFKA_VERSION 0x\(..\)\(..\)\(..\).*/0x\1 0x\2 0x\3/p' ../src/rdkafka.h)
# shellcheck disable=SC2086 # three numbers
version=$(printf '%d.%d.%d' $version)
python3 "$here/tests.py" report test.c "$here" "${TESTS:-}" "$runs" "$version" "${RESULTS:-/dev/null}"
