#!/usr/bin/env bash
# Measures how time, broker CPU and broker memory grow with ten times the work: 1,000 against 10,000
# partitions, 1,000 against 10,000 connections, and 10 against 100 groups. Writes each step to
# OUT/steps.tsv, and the pairs with their ratios to OUT/ratios.tsv. A ratio of 10 is linear growth.
# Takes about three minutes and 2 GiB under OUT. Needs 11,000 file descriptors (`ulimit -Hn`), and
# `millrace` and `group_load` of `cargo build --release --workspace` on the PATH.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: growth.sh OUT [partitions] [connections] [groups]}
parts=${*:2}
make_work_dir "$out"
MILLRACE_BIN=$(command -v millrace)
export MILLRACE_BIN LC_ALL=C
empty_kib=0

# Startup is timed, so the log is polled often.
start_broker() { poll_s=0.02 start_millrace "$count" 0; }

# A shutdown that reaches its deadline leaves some logs unsealed. The broker is then started and
# stopped again until one is clean, and the step includes that time.
stop_cleanly() {
  local tries=1
  until kill "${pid[$count]}" && wait_for_exit "$count"; do
    tail -n 1 "$logs/$count.log" >&2
    [ $((tries++)) -lt 5 ] || exit 1
    start_broker
  done
}

ticks() { [ -z "${pid[$count]:-}" ] || cpu_ticks "${pid[$count]}"; }
data_kib() { [ -z "${pid[$count]:-}" ] || memory_kib "${pid[$count]}" RssAnon; }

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
  millrace bench load -b "${address[$count]}" --topic growth --records $((16 * count)) \
    --record-size 100 --batch-size 100
}

partitions() {
  for count in 1000 10000; do
    start_broker
    empty_kib=$(data_kib)
    measure create millrace topics create -b "${address[$count]}" --topic growth --partitions "$count"
    measure produce produce
    stop "$count" KILL
    measure "start after a kill" start_broker
    millrace offsets get -b "${address[$count]}" --topic growth |
      awk -F: -v count="$count" '$3 > 0 { used++; sum += $3 } END { exit used != count || sum != 16 * count }' ||
      fail "some partitions have no records, or records are missing after the kill"
    measure "clean stop" stop_cleanly
    measure "start after a clean stop" start_broker
    stop "$count" KILL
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

{
  row subject step {count,seconds,cpu_s,memory_mib}_{small,large,ratio}
  cut -f 1,2 "$out/steps.tsv" | awk 'seen[$0]++ == 1' | while IFS=$'\t' read -ra key; do
    cells=()
    for column in count seconds cpu_s memory_mib; do
      read -r small large _ <<< "$(values "$out/steps.tsv" $column "${key[@]}" | paste -s)"
      # Memory can fall below an empty broker's, and then it has no ratio.
      cells+=("$small" "$large" "$([[ $small = -* ]] || ratio "$large" "$small" 1)")
    done
    row "${key[@]}" "${cells[@]}"
  done
} | tee "$out/ratios.tsv"
