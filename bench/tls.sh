#!/usr/bin/env bash
# Compares one node of Millrace and of Apache Kafka over TLS 1.3 with AES-256-GCM, in alternating runs:
#
#   millrace            Millrace with its defaults, which fsync every write
#   millrace-no-fsync   Millrace acknowledging before fsync
#   kafka               Apache Kafka with its defaults, which acknowledge before fsync
#
# One producer sends uncompressed records of 1 KiB to 12 partitions as fast as it can, with acks=all,
# batch.size=128k and linger.ms=5. One consumer reads them meanwhile, so the broker decrypts and
# encrypts each byte. Writes every run to OUT/runs.tsv, medians and ranges to OUT/medians.tsv, and
# ratios to OUT/ratios.tsv. The brokers' data is in OUT meanwhile. Takes about 5 minutes.
#
# MILLRACE_BIN names the binary (default: `millrace` on the PATH), and DRIVER the client (native).
# Needs Java 17, openssl, jq, and 4 ports from PORT (9692) on.
# MILLRACE_KAFKA_LIB names a folder with Kafka's jars. Without it, Maven downloads them.
# For a quick check, lower RUNS (5), DURATION (3 s) and PREHEAT (60 s of load on Kafka).
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: tls.sh OUT}
millrace=${MILLRACE_BIN:-millrace} driver=${DRIVER:-native}
runs=${RUNS:-5} duration=${DURATION:-3} preheat=${PREHEAT:-60} port=${PORT:-9692}
brokers=(millrace millrace-no-fsync kafka)

require_programs "$millrace" java openssl jq
require_ports "$port" 4
make_work_dir "$out"
logs=$out

make_certificates
listener_protocol=SSL client_flags=(--command-config "$work/client.properties")
start_millrace millrace "$port" "${tls_settings[@]/#/--set=}"
start_millrace millrace-no-fsync $((port + 1)) "${tls_settings[@]/#/--set=}" \
  --set log.flush.interval.messages=9223372036854775807
start_kafka kafka $((port + 2)) "${tls_settings[@]}"
targets=()
for broker in "${brokers[@]}"; do targets+=(--targets "${address[$broker]}"); done

# The benchmark rotates the targets, and waits for an idle disk before each run.
bench() {
  "$millrace" bench run "${client_flags[@]}" --driver "$driver" --mode saturate \
    --record-size 1024 --partitions 12 --acks all --batch-size 128k --linger-ms 5 --consumers 1 --yes "$@"
}

# Broker, seconds. Loads of at most 15 s keep the disk from filling up.
warm_up() {
  local loads=$((($2 + 14) / 15))
  [ "$2" = 0 ] || bench --out "$work/warm-up" --targets "${address[$1]}" --preheat 0 --warmup 0 \
    --duration $(($2 / loads)) --repetitions $loads > /dev/null
}

warm_up kafka "$preheat"
warm_up millrace $((preheat / 20))
warm_up millrace-no-fsync $((preheat / 20))
bench --out "$out" "${targets[@]}" --warmup 1 --duration "$duration" \
  --repetitions "$runs" > "$out/bench.log"

jq -r '["broker", "run", "mib_per_s", "cpu_ns_per_byte", "disk_was_idle"],
  (.targets | to_entries[] | $ARGS.positional[.key] as $broker | .value.repetitions | to_entries[]
    | [$broker, .key + 1] + (.value | [(.throughput_records_per_s / 1024,
      .broker_cpu_us_per_record * 1000 / 1024 | . * 1000 | round / 1000), .disk_was_idle]))
  | @tsv' "$out/result.json" --args "${brokers[@]}" | tee "$out/runs.tsv"

table=$out/runs.tsv
{
  printf 'broker\tmib_per_s\tlowest\thighest\tcpu_ns_per_byte\tlowest\thighest\n'
  for broker in kafka millrace millrace-no-fsync; do
    row $broker "$(spread "$table" mib_per_s $broker)" "$(spread "$table" cpu_ns_per_byte $broker)"
  done
} | tee "$out/medians.tsv"

{
  row broker figure ratio_to_kafka aim result
  for broker in millrace millrace-no-fsync; do
    row $broker throughput "$(judged_medians "$table" mib_per_s $broker kafka 'at least 1.0')"
    row $broker 'CPU per byte' "$(judged_medians "$table" cpu_ns_per_byte $broker kafka 'at most 0.7')"
  done
} | tee "$out/ratios.tsv"
echo "$(date -uIs): $SECONDS s, $runs runs of $duration s, $driver driver, $("$millrace" --version)," \
  "$(basename "$kafka_lib"/kafka_*.jar .jar), $(nproc) cores" | tee "$out/manifest.txt"
