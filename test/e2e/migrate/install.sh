#!/usr/bin/env bash
# Installs and compiles the clients of the part "kafka" in test/compat/.cache.
unset CACHE
export BOOTSTRAP=unused RESULTS=/dev/null
source "$(dirname "$0")/../../compat/ecosystem/lib.sh"
kafka_jars
compiled migrate "$kafka_libs/*"
scenario=$eco/streams compiled streams "$kafka_libs/*"
bash "$eco/../clients/python/confluent-kafka/install.sh"
