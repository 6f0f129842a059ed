#!/usr/bin/env bash
# Measures tiered storage against SeaweedFS, behind a relay that delays each request by DELAY_MS (50).
#
# read: one consumer reads a partition of 1 GiB that only the bucket has.
# latency: a producer sends 20,000 records/s of 1 KiB for DURATION (10) s to 12 partitions with segments
#   of 16 MiB. It runs alone on a plain topic, and on a tiered topic while that consumer reads as fast as
#   it can. The store, the relay and the consumer stand for other machines, so they have the lowest CPU
#   priority, and the store's files are in memory.
# join: on three nodes, a partition with 1 GiB and one with LARGE_GIB (10) in the bucket get a second
#   replica. The time runs from the reassignment until the replica is in sync.
#
# Writes runs.tsv, medians.tsv and ratios.tsv to OUT, which holds 13 GB of data meanwhile. Takes about
# 8 minutes. For a quick check, also lower RUNS (5).
#
# MILLRACE_BIN names the binary (default: `millrace` on the PATH), and WEED that of SeaweedFS 4.18
# (`weed`). Needs curl, Python 3.10, 4 GiB in /dev/shm, and 120 ports from PORT (9600) on.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: tiering.sh OUT}
millrace=${MILLRACE_BIN:-millrace} weed=${WEED:-weed}
runs=${RUNS:-5} duration=${DURATION:-10} delay_ms=${DELAY_MS:-50} large_gib=${LARGE_GIB:-10} port=${PORT:-9600}
broker=127.0.0.1:$port store_port=$((port + 10)) relay_port=$((port + 20))
background=(chrt --idle 0)
settings=(--set=millrace.tier.{url=s3://tier,endpoint=http://127.0.0.1:$relay_port,upload.ms=5000}
  --set=millrace.tier.{access.key.id=bench,secret.access.key=bench-secret} --set=log.retention.check.interval.ms=1000
  --set=log.segment.delete.delay.ms=0)

require_programs "$millrace" "$weed" curl python3 chrt
require_ports "$port" 120
make_work_dir "$out"
make_memory_dir
poll_s=0.25

call() { "$millrace" "$@" -b "$broker"; }
record() { row "$@" | tee -a "$out/runs.tsv"; }
requests() { grep -c "$1" "$work/relay.log" || true; }
offset() { call offsets get "$1" --time "$2" | cut -d: -f3; }
is_uploaded() { [ "$(offset "$1" earliest-pending-upload)" = "$(offset "$1" latest)" ]; }
is_remote() { is_uploaded "$1" && [ $(($(offset "$1" latest) - $(offset "$1" earliest-local))) -le 65536 ]; }
has_isr() { call topics describe "$1" | grep -P "Replicas: $2\tIsr: $2(\t|$)"; }

# The folder of its files.
start_store() {
  local ports=() next=$store_port service
  for service in master volume filer s3; do
    ports+=("-$service.port=$next" "-$service.port.grpc=$((next + 1))")
    next=$((next + 2))
  done
  start store env -C "$1" AWS_ACCESS_KEY_ID=bench AWS_SECRET_ACCESS_KEY=bench-secret "${background[@]}" "$weed" server -s3 \
    -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.peers=none -master.volumeSizeLimitMB=1024 \
    -volume.max=100 -s3.port.iceberg=0 -filer.localSocket=f.sock -s3.localSocket=s.sock "${ports[@]}"
  wait_for store curl -sf --noproxy '*' -X PUT --aws-sigv4 aws:amz:us-east-1:s3 -u bench:bench-secret \
    "http://127.0.0.1:$((store_port + 6))/tier"
}

# Topic, GiB, name of the brokers' process. It writes in steps, so that the disk holds little.
fill() {
  wait_for "$3" call topics create "$1" --replica-assignment 1 \
    --config={remote.storage.enable=true,segment.bytes=67108864,local.retention.bytes=0}
  for _ in $(seq "$2"); do
    call bench load --topic "$1" --records 1048576 --batch-size 256k > /dev/null
    wait_for "$3" is_uploaded "$1"
  done
  wait_for "$3" is_remote "$1"
}

read_forever() {
  trap 'kill $! 2> /dev/null; exit' TERM
  while :; do
    "${background[@]}" "$millrace" bench load --mode consume --topic old -b "$broker" &
    wait $!
  done
}

# Topic. Prints the p99 of the acknowledgements in ms. A producer that falls behind its schedule still counts.
producer_p99() {
  { call bench load --topic "$1" --rate 20000 --linger-ms 0 --warmup 2 --duration "$duration" || true; } |
    awk '$1 == "ack" { for (i = 2; i < NF; i++) if ($i == "p99") print $(i + 1) + 0 }'
}

measure_reads() {
  local before run
  for run in $(seq "$runs"); do
    before=$(requests GET)
    record read_mb_per_s "$run" "$(call bench load --mode consume --topic old | grep -oP '^records.* \K[\d.]+(?= MB/s)')"
    record gets_per_gib "$run" $(($(requests GET) - before))
  done
}

# `alone` or `beside`, flags of a tiered topic.
measure_producer() {
  local before
  if [ "$1" = alone ]; then
    record p99_alone_ms "$run" "$(producer_p99 plain)"
    return
  fi
  call topics create tiered "${@:2}" > /dev/null
  before=$(requests GET)
  start_supervisor reader read_forever
  record p99_beside_ms "$run" "$(producer_p99 tiered)"
  stop reader
  record reader_blocks_per_s "$run" $((($(requests GET) - before) / (duration + 2)))
  call topics delete tiered > /dev/null
  # The broker deletes the topic's objects meanwhile.
  sleep 2
}

measure_latency() {
  local shape=(--partitions 12 --config=segment.bytes=16777216)
  call topics create plain "${shape[@]}" --config=retention.bytes=16777216 > /dev/null
  alternate "$runs" alone beside -- measure_producer "${shape[@]}" \
    --config={remote.storage.enable=true,local.retention.bytes=16777216}
}

# Topic, replicas.
move() {
  echo "{\"version\":1,\"partitions\":[{\"topic\":\"$1\",\"partition\":0,\"replicas\":[$2]}]}" > "$work/plan.json"
  call cluster reassign --reassignment-json-file "$work/plan.json" --execute \
    --allow-replication-factor-change > /dev/null
  poll_s=0.01 wait_for cluster has_isr "$1" "$2"
}

# Topic.
measure_join() {
  local begun
  begun=$(date +%s%3N)
  move "$1" 1,2
  record "join_$1_ms" "$run" $(($(date +%s%3N) - begun))
  move "$1" 1
}

printf 'figure\trun\tvalue\n' > "$out/runs.tsv"
start relay "${background[@]}" python3 "$here/delay.py" $relay_port $((store_port + 6)) "$delay_ms"
start_store "$memory"
start_millrace broker "$port" "${settings[@]}"
before=$(requests PUT)
fill old 1 broker
record puts_per_gib 1 $(($(requests PUT) - before))
measure_reads
measure_latency
stop broker TERM
stop store
rm -rf "${memory:?}"/* "$work/broker"

mkdir "$work/store"
start_store "$work/store"
start_millrace_cluster cluster "$port" "${settings[@]}"
fill small 1 cluster
fill large "$large_gib" cluster
alternate "$runs" small large -- measure_join
stop cluster
stop store

table=$out/runs.tsv
{
  row figure median lowest highest
  for figure in $(keys_of "$table" 1); do row "$figure" "$(spread "$table" value "$figure")"; done
} | tee "$out/medians.tsv"

{
  row figure value aim result
  row p99_ratio "$(judged_medians "$table" value p99_{beside,alone}_ms 'at most 1.5')"
  row read_mb_per_s "$(judged_ratio "$(median "$table" value read_mb_per_s)" 1 'at least 100')"
  row join_ratio "$(judged_medians "$table" value join_{large,small}_ms 'at most 1.2')"
} | tee "$out/ratios.tsv"
echo "$(date -uIs): $SECONDS s, $runs runs, $delay_ms ms per request, 1 and $large_gib GiB, $("$millrace" --version)," \
  "SeaweedFS $("$weed" version 2> /dev/null | awk 'NR == 1 { print $3 }'), $(nproc) cores" | tee "$out/manifest.txt"
