#!/usr/bin/env bash
exec bash "$(dirname "${BASH_SOURCE[0]}")/../install.sh" @platformatic/kafka platformatic-kafka
