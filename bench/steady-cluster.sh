#!/usr/bin/env bash
# Measures three nodes without faults, and writes OUT/steady.tsv. First they idle with 1,000
# partitions of three replicas. Then 12 more partitions take the maximum throughput for DURATION
# (600) seconds. Exits with 1 if a controller is elected under that load, or if a broker is fenced
# or a partition changes its leader at any time.
# Needs jq, 10 GiB under OUT, the ports from 9392 and 9492 on, and `millrace` on the PATH.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: steady-cluster.sh OUT}
make_work_dir "$out"
cluster=(--bootstrap-server 127.0.0.1:9392)
idle_s=20

start_millrace_cluster nodes 9392 --set log.retention.check.interval.ms=1000 \
  --set log.segment.delete.delay.ms=1000
mapfile -t pids < <(grep -oP ' pid \K\d+' "$logs/nodes.log")

quorum_epoch() { millrace cluster quorum "${cluster[@]}" --json | jq .leader_epoch; }

# Every node logs every change of the metadata, so the highest count is the cluster's.
logged() { { grep -chE "$1" "$work"/nodes/node-*/server.log || true; } | sort -n | tail -1; }

idle() {
  local before=() node
  millrace topics create "${cluster[@]}" --topic idle --partitions 1000 > /dev/null
  sleep 15
  for node in 0 1 2; do before[node]=$(cpu_ticks "${pids[node]}"); done
  sleep $idle_s
  for node in 0 1 2; do
    awk -v OFS='\t' -v node=$((node + 1)) -v ticks=$(($(cpu_ticks "${pids[node]}") - before[node])) \
      -v all=$((idle_s * $(getconf CLK_TCK))) '$1 == "VmRSS:" {
        print "idle node " node ", % of a core", 100 * ticks / all
        print "idle node " node ", MiB", int($2 / 1024) }' "/proc/${pids[node]}/status"
  done
}

load() {
  local before
  before=$(quorum_epoch)
  millrace bench load "${cluster[@]}" --mode produce --topic load --partitions 12 --warmup 0 \
    --duration "${DURATION:-600}" --topic-config segment.bytes=67108864 \
    --topic-config retention.bytes=67108864 > "$out/load.txt"
  printf 'controller elections\t%s\n' $(($(quorum_epoch) - before))
  printf 'leader elections\t%s\n' "$(logged ': new leader for ')"
  printf 'fencings\t%s\n' "$(logged 'broker [0-9]+ is offline')"
  printf 'ISR changes\t%s\n' "$(logged ': new ISR for ')"
}

{ idle; load; } | tee "$out/steady.tsv"
awk -F'\t' '/elections|fencings/ && $2 > 0 { exit 1 }' "$out/steady.tsv"
