#!/usr/bin/env bash
# Measures how time, broker CPU and broker memory grow with ten times the work: 1,000 against 10,000
# partitions, 1,000 against 10,000 connections, and 10 against 100 groups. Writes each step to
# OUT/steps.tsv, and the pairs with their ratios to OUT/ratios.tsv. A ratio of 10 is linear growth.
# Takes about three minutes and 2 GiB under OUT. Needs 11,000 file descriptors (`ulimit -Hn`), and
# `millrace` and `group_load` of `cargo build --release --workspace` on the PATH.
set -euo pipefail
out=${1:?usage: growth.sh OUT [partitions] [connections] [groups]}
parts=${*:2}
mkdir -p "$out"
data=$(mktemp -d -p "$out")
trap 'jobs -p | xargs -r kill -9; wait; rm -rf "$data"' EXIT
MILLRACE_BIN=$(command -v millrace)
export MILLRACE_BIN LC_ALL=C
address='' pid='' empty_kib=0

# Starts a broker on a free port, and returns when it serves.
start() {
  : > "$data/log"
  millrace serve --listen 127.0.0.1:0 --data-dir "$data/$count" 2>> "$data/log" &
  pid=$!
  until address=$(grep -oP ' ready on \K[0-9.:]+' "$data/log"); do
    kill -0 "$pid" || { cat "$data/log" >&2; exit 1; }
    sleep 0.02
  done
}

kill_broker() {
  kill -9 "$pid"
  wait "$pid" 2> /dev/null || true
  pid=''
}

# A shutdown that reaches its deadline leaves some logs unsealed. The broker is then started and
# stopped again until one is clean, and the step includes that time.
stop() {
  local tries=1
  until kill "$pid" && wait "$pid"; do
    tail -n 1 "$data/log" >&2
    [ $((tries++)) -lt 5 ] || exit 1
    start
  done
  pid=''
}

ticks() { if [ -n "$pid" ]; then awk '{ print $14 + $15 }' "/proc/$pid/stat"; fi; }
data_kib() { if [ -n "$pid" ]; then awk '$1 == "RssAnon:" { print $2 }' "/proc/$pid/status"; fi; }

# Step, command: prints the row of that step. A broker that has ended has no CPU time or memory.
measure() {
  local before began=$EPOCHREALTIME
  before=$(ticks)
  "${@:2}" > /dev/null
  awk -v OFS='\t' -v step="$1" -v count="$count" -v began="$began" -v ended="$EPOCHREALTIME" \
    -v before="$before" -v after="$(ticks)" -v hz="$(getconf CLK_TCK)" -v kib="$(data_kib)" -v empty="$empty_kib" '
    BEGIN { print "partitions", step, count, sprintf("%.3f", ended - began),
      (kib == "" ? "" : (after - before) / hz), (kib == "" ? "" : sprintf("%.1f", (kib - empty) / 1024)) }'
}

# Each record is a batch for a random partition, so 16 per partition leave none empty.
produce() {
  millrace bench load --bootstrap-server "$address" --topic growth --records $((16 * count)) \
    --record-size 100 --batch-size 100
}

partitions() {
  for count in 1000 10000; do
    start
    empty_kib=$(data_kib)
    measure create millrace topics create --bootstrap-server "$address" --topic growth --partitions "$count"
    measure produce produce
    kill_broker
    [ "$(find "$data/$count"/growth-* -name '*.log' | wc -l)" = "$count" ] ||
      { echo "some partitions have no records; run again" >&2; exit 1; }
    measure "start after a kill" start
    measure "clean stop" stop
    measure "start after a clean stop" start
    kill_broker
  done
}

connections() { for count in 1000 10000; do group_load growth connections "$count"; done; }
groups() { for count in 10 100; do group_load growth groups "$count"; done; }

printf 'subject\tstep\tcount\tseconds\tcpu_s\tmemory_mib\n' > "$out/steps.tsv"
for part in ${parts:-connections groups partitions}; do
  case $part in
    partitions) partitions ;;
    connections) connections ;;
    groups) groups ;;
    *) echo "unknown part '$part'; choose from: partitions connections groups" >&2; exit 2 ;;
  esac >> "$out/steps.tsv"
done

awk -F'\t' -v OFS='\t' '
  function pair(at) { return small[$1, $2, at] OFS $at OFS (small[$1, $2, at] > 0 ? sprintf("%.1f", $at / small[$1, $2, at]) : "") }
  NR == 1 {
    printf "subject\tstep"
    for (at = 3; at <= 6; at++) printf "\t%s_small\t%s_large\t%s_ratio", $at, $at, $at
    print ""
    next
  }
  ($1, $2, 3) in small { print $1, $2, pair(3), pair(4), pair(5), pair(6); next }
  { for (at = 3; at <= 6; at++) small[$1, $2, at] = $at }
' "$out/steps.tsv" | tee "$out/ratios.tsv"
