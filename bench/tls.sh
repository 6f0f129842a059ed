#!/usr/bin/env bash
# Compares one node of Millrace, with and without fsync, and of Apache Kafka over TLS 1.3 with
# AES-256-GCM. One producer runs `throughput-1k` with batch.size=128k. One consumer reads meanwhile,
# so the broker decrypts and encrypts each byte.
#
# It needs openssl, and 4 ports from PORT (9692) on. DRIVER (native) names the client. The benchmark
# does not start these brokers, so each gets a fixed PREHEAT (60 s). scenario.sh describes the tables
# in OUT and the other variables.
set -euo pipefail
# shellcheck source=bench/scenario.sh
source "$(dirname "$(realpath "$0")")/scenario.sh"
port=${PORT:-9692} broker_bin=${BROKER_BIN:-}
for broker in millrace millrace-no-fsync; do
  aims["tls $broker records_per_s"]='at least 1.0'
  aims["tls $broker cpu_us_per_record"]='at most 0.7'
done

part_tls() {
  require_ports "$port" 4
  make_certificates
  listener_protocol=SSL client_flags=(--command-config "$work/client.properties")
  start_millrace millrace "$port" "${tls_settings[@]/#/--set=}"
  start_millrace millrace-no-fsync $((port + 1)) "${tls_settings[@]/#/--set=}" --set "$no_fsync"
  start_kafka kafka $((port + 2)) "${tls_settings[@]}"
  BROKER_BIN='' PREHEAT=${PREHEAT:-60} measure tls throughput-1k --batch-size 128k "${client_flags[@]}" \
    --driver "${DRIVER:-native}" --targets "${address[millrace]},${address[millrace-no-fsync]},${address[kafka]}"
}

run_parts tls tls "$@"
