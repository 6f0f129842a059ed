#!/usr/bin/env bash
# Measures the write path with records of 1 KiB and fsync on. A maximum runs beside Apache Kafka,
# which does not fsync, and a latency beside `--fsync-floor`, which its report shows. ceiling.sh
# compares the maximum with that of the disk.
#
#   one         maximum throughput of one partition, with five batches of 16 KiB in flight
#   twelve      maximum throughput of twelve partitions, with batches of 16 and of 64 KiB
#   replicated  maximum throughput of the Java producer with records of 100 B and three replicas
#   keyed       latency of 50,000 keyed records/s on 100 partitions, with linger.ms=1
#   light       latency of 1,000 records/s
#   producers   latency of 5,000 records/s from 200 producers
#   cpu         CPU per record at 20,000 records/s, also of the build that EARLIER_BIN names
#
# Without a row, those in ROWS run, or all. They need 30 GB. ROUNDS (3) and DURATION (5 s) are for most
# rows. LONG_ROUNDS (1) is for `twelve` and `keyed`, whose runs last TWELVE_DURATION (20 s) and
# KEYED_DURATION (30 s). SHARDS (1) is per node, and KAFKA=0 leaves Kafka out. scenario.sh describes
# the tables in OUT and the other variables.
set -euo pipefail
# shellcheck source=bench/scenario.sh
source "$(dirname "$(realpath "$0")")/scenario.sh"
runs=${ROUNDS:-${RUNS:-3}} duration=${DURATION:-5} shards=shards=${SHARDS:-1}
aims=(
  ["one millrace+$shards records_per_s"]='at least 1.2'
  ["twelve-16 millrace+$shards records_per_s"]='at least 1.2'
  ["twelve-64 millrace+$shards records_per_s"]='at least 1.2'
  ["replicated millrace-3+$shards records_per_s"]='at least 2'
)

# Load, suffix of the targets, flags.
maximum() {
  local targets=millrace$2+$shards
  [ "${KAFKA:-1}" = 0 ] || targets+=,kafka$2
  measure "$1" --targets "$targets" --mode saturate --consumers 0 "${@:3}"
}

# Load, flags.
paced() { measure "$@" --targets "millrace+$shards" --consumers 0 --fsync-floor "$work"; }

part_one() { maximum one '' --partitions 1; }
part_twelve() {
  local runs=${LONG_ROUNDS:-1} duration=${TWELVE_DURATION:-20}
  for kib in 16 64; do maximum "twelve-$kib" '' --batch-size "${kib}k"; done
}
part_replicated() { maximum replicated -3 --driver java --record-size 100 --replication-factor 3; }
part_keyed() {
  local runs=${LONG_ROUNDS:-1} duration=${KEYED_DURATION:-30}
  paced keyed --rate 50000 --keys 10000 --partitions 100 --linger-ms 1
}
part_light() { paced light --rate 1000 --linger-ms 0; }
part_producers() { paced producers --rate 5000 --producers 200 --linger-ms 0; }
part_cpu() {
  local load=(cpu --targets "millrace+$shards" --rate 20000 --linger-ms 0 --consumers 0)
  measure "${load[@]}"
  measure_earlier "${load[@]}"
}

rows='one|twelve|replicated|keyed|light|producers|cpu'
run_parts "$rows" "${ROWS:-$rows}" "$@"
