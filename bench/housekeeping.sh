#!/usr/bin/env bash
# Measures three nodes of one shard under RATE (5000) keyed records/s of 1 KB, and writes
# OUT/housekeeping.tsv. Each cluster first runs for WARMUP (40) seconds, so that its journals grow.
#
#   cpu    the CPU time of all nodes per record, with 100 and with 1,000 partitions
#   disks  with 1,000 partitions, the fsyncs besides the commits to journals, and then the median
#          latency before and from 5 s after each fsync of one node has slowed to 200 ms. These
#          nodes use epoll, so that a preloaded library can count and delay their fsyncs.
#
# Needs a C compiler, 5 GB under OUT, the ports 9592 to 9597, and `millrace` on the PATH.
# BROKER_BIN names another Millrace to measure. Each measurement takes DURATION (20) seconds.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: housekeeping.sh OUT [cpu|disks]...}
parts=("${@:2}") rate=${RATE:-5000} duration=${DURATION:-20}
((${#parts[@]})) || parts=(cpu disks)
make_work_dir "$out"

# Partitions, I/O backend.
start_nodes() {
  local node preload=()
  require_ports 9592 6
  for node in 1 2 3; do
    [[ $2 != epoll ]] ||
      preload=("LD_PRELOAD=$work/slow_sync.so" "SLOW_SYNC_FILE=$work/disk-$node" SLOW_SYNC_SEED=1)
    start "node-$node" env "${preload[@]}" "${BROKER_BIN:-$millrace}" serve \
      --data-dir "$work/$1-$2-$node" --set "node.id=$node" --set process.roles=broker,controller \
      --set controller.quorum.voters=1@127.0.0.1:9595,2@127.0.0.1:9596,3@127.0.0.1:9597 \
      --set "listeners=PLAINTEXT://127.0.0.1:$((9591 + node)),CONTROLLER://127.0.0.1:$((9594 + node))" \
      --set controller.listener.names=CONTROLLER --set millrace.shards=1 --set millrace.spin.us=0 \
      --set millrace.shards.share.cpus=true --set "millrace.io.backend=$2"
  done
  for node in 1 2 3; do wait_for "node-$node" read_address "node-$node"; done
  wait_for node-1 "$millrace" topics create -b 127.0.0.1:9592 --topic load --partitions "$1" \
    --replication-factor 3
  load 0 "${WARMUP:-40}"
}

stop_nodes() { for node in 1 2 3; do stop "node-$node"; done; }

# Seconds of warm-up, seconds of measurement. OUT/loads.txt says if a load has missed its schedule.
load() {
  "$millrace" bench load -b 127.0.0.1:9592 --topic load --rate "$rate" --warmup "$1" --yes --allow-used-topic \
    --duration "$2" --key-distribution random --record-key-range 100000 2>&1 |
    tee -a "$out/loads.txt" > "$work/load" ||
    grep -q ' 0 failed' "$work/load" || fail "the load has failed: $(tail "$work/load")"
}

median() { grep -oP '^ack +p50 \K[\d.]+' "$work/load"; }

all_ticks() {
  local node sum=0
  for node in 1 2 3; do ((sum += $(cpu_ticks "${pid[node-$node]}"))); done
  echo $sum
}

part_cpu() {
  local partitions before
  for partitions in 100 1000; do
    start_nodes $partitions auto
    before=$(all_ticks)
    load 0 "$duration"
    row "CPU per record with $partitions partitions, µs" \
      $((($(all_ticks) - before) * 1000000 / $(getconf CLK_TCK) / (rate * duration)))
    stop_nodes
  done
}

part_disks() {
  cc -shared -fPIC -o "$work/slow_sync.so" "$here/../tests/src/slow_sync.c" -ldl
  start_nodes 1000 epoll
  touch "$work"/disk-{1,2,3}.count
  load 0 "$duration"
  row 'fsyncs per 100 records' \
    "$(cat "$work"/disk-*.count | wc -c | awk -v all=$((rate * duration)) '{ print 100 * $1 / all }')"
  row 'calm median, ms' "$(median)"
  echo 200 200 > "$work/disk-3"
  load 5 "$duration"
  row 'median with a slow disk, ms' "$(median)"
  stop_nodes
}

for part in "${parts[@]}"; do
  [[ $part =~ ^(cpu|disks)$ ]] || fail 'usage: housekeeping.sh OUT [cpu|disks]...'
  "part_$part"
done > "$out/housekeeping.tsv"
cat "$out/housekeeping.tsv"
