#!/usr/bin/env bash
# Measures `millrace mirror` beside MirrorMaker 2, from one node of Apache Kafka to one of Millrace.
#
# Copy: each run adds RECORDS (800,000) records of 1 KiB to 12 partitions, uncompressed and in batches
# of 16 KiB, while both copiers are suspended. Then each copies that backlog in turn. Both wait for
# the target's fsync. MirrorMaker has a task per core, batches of 256 KiB and a heap of up to 1 GiB.
# CPU time and peak resident memory are those of the copier's process.
#
# Cut-over: Kafka's Java producer writes to PARTITIONS (1,000) partitions, and moves to Millrace when
# it meets the fence. The pause is the longest time without an acknowledgement in any partition.
#
# Writes runs.tsv, medians.tsv, pauses.tsv and ratios.tsv to OUT, which holds 18 GB of data meanwhile.
# Takes about 5 minutes. For a quick check, also lower RUNS (5), CUT_OVERS (3) and PREHEAT (60 s).
#
# MILLRACE_BIN names the binary (default: `millrace` on the PATH). Needs JDK 17, Maven, 4 GiB of
# memory, and 3 ports from PORT (9792) on.
# MILLRACE_KAFKA_LIB names a folder with Kafka's jars. Without it, Maven downloads them.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: mirror.sh OUT}
millrace=${MILLRACE_BIN:-millrace}
runs=${RUNS:-5} records=${RECORDS:-800000} preheat=${PREHEAT:-60} port=${PORT:-9792}
cut_overs=${CUT_OVERS:-3} partitions=${PARTITIONS:-1000}
pom=$here/../tests/ecosystem/pom.xml
mirrormaker_version=$(grep -oP '<connect.version>\K[^<]+' "$pom")
mirrormaker=$HOME/.cache/millrace/mirrormaker-$mirrormaker_version
old=127.0.0.1:$port new=127.0.0.1:$((port + 2))
sides=(--from "$old" --to "$new")
declare -A copy=([millrace]=events [mirrormaker]=old.events)

require_programs "$millrace"
require_ports "$port" 3
find_kafka
make_work_dir "$out"
logs=$out poll_s=0.05

# Address, topic.
count() { "$millrace" offsets get -b "$1" --topic "$2" | awk -F: '{ sum += $3 } END { printf "%d\n", sum }'; }
# Topic, number of records.
target_has() { local found && found=$(count "$new" "$1") && [ "$found" = "$2" ]; }
load() { "$millrace" bench load -b "$old" --topic events "$@" >> "$out/load.log"; }

start_brokers() {
  start_kafka source "$port"
  start_millrace target $((port + 2))
  wait_for source "$millrace" topics create -b "$old" --topic events --partitions 12 --if-not-exists
}

# The long session keeps a suspended MirrorMaker in its group.
start_copiers() {
  printf '%s\n' clusters=old,new "old.bootstrap.servers=$old" "new.bootstrap.servers=$new" \
    'old->new.'{enabled=true,topics=events,producer.override.{batch.size=262144,linger.ms=10}} \
    'new->old.emit.heartbeats.enabled=false' "tasks.max=$(nproc)" \
    new.{session,rebalance}.timeout.ms=600000 replication.factor=1 \
    {{checkpoints,heartbeats,offset-syncs}.topic,{offset,status,config}.storage}.replication.factor=1 \
    > "$work/mm2.properties"
  # The last class path counts.
  start mirrormaker "${tuned_java[@]}" -Xms256m -Xmx1g -cp "$mirrormaker/*" \
    org.apache.kafka.connect.mirror.MirrorMaker "$work/mm2.properties"
  start millrace "$millrace" mirror run "${sides[@]}" --topic events
  wait_for mirrormaker target_has old.events 0
  # The load fails if it falls behind its rate, which does not matter for a warm-up.
  load --duration "$preheat" --rate $((records / 32)) 2>> "$out/load.log" || true
  local copier
  for copier in millrace mirrormaker; do
    wait_for $copier target_has "${copy[$copier]}" "$(count "$old" events)"
    kill -STOP "${pid[$copier]}"
  done
}

# Copier. Prints a row of runs.tsv.
measure_copy() {
  local process=${pid[$1]} wanted ticks begun ended
  wanted=$(count "$old" events) ticks=$(cpu_ticks "$process")
  begun=$(date +%s%3N)
  kill -CONT "$process"
  wait_for "$1" target_has "${copy[$1]}" "$wanted"
  ended=$(date +%s%3N)
  kill -STOP "$process"
  awk -v row="$1\t$run" -v bytes=$((records * 1024)) -v ms=$((ended - begun)) -v hz="$(getconf CLK_TCK)" \
    -v ticks=$(($(cpu_ticks "$process") - ticks)) '/^VmHWM/ {
      printf "%s\t%.1f\t%.3f\t%.0f\n", row, bytes / ms / 1e3, ticks / hz / (bytes / 1e9), $2 / 1024 }' "/proc/$process/status"
}

# Run. Prints a row of pauses.tsv.
measure_cut_over() {
  local topic=wide-$1 log=$out/cut-over-$1.log pause acknowledged
  "$millrace" topics create -b "$old" --topic "$topic" --partitions "$partitions" > /dev/null
  wait_for source count "$old" "$topic"
  start wide "$millrace" mirror run "${sides[@]}" --topic "$topic"
  wait_for wide target_has "$topic" 0
  sync
  # Without Kafka's logging settings, the client does not log each retry of each partition.
  start producer java -XX:TieredStopAtLevel=1 -Xmx256m -cp "$kafka_lib/*" "$here/kafka/Pause.java" "$old" "$new" "$topic"
  wait_for producer grep -qx writing "$out/producer.log"
  "$millrace" mirror cut-over "${sides[@]}" --topic "$topic" --yes &> "$log" || fail "see $log"
  wait_for_exit producer || fail "see $out/producer.log"
  read -r pause acknowledged < <(tail -n 1 "$out/producer.log")
  target_has "$topic" "$acknowledged" || fail "$topic does not have the $acknowledged acknowledged records"
  printf '%s\t%s\t%s\t%s\n' "$1" "$pause" "$(grep -oiP 'writes paused for \K\d+' "$log")" \
    "$(awk '/^VmHWM/ { printf "%.0f", $2 / 1024 }' "/proc/${pid[wide]}/status")"
  stop wide
}

fetch_jars "$mirrormaker" -f "$pom" -P mirrormaker
start_brokers
start_copiers
printf 'copier\trun\tmb_per_s\tcpu_s_per_gb\tpeak_mib\n' | tee "$out/runs.tsv"
for run in $(seq "$runs"); do
  load --records "$records"
  take_turns "$run" millrace mirrormaker -- measure_copy | tee -a "$out/runs.tsv"
done
stop mirrormaker
stop millrace

printf 'run\tproducer_pause_ms\treported_pause_ms\tmirror_peak_mib\n' | tee "$out/pauses.tsv"
for run in $(seq "$cut_overs"); do
  measure_cut_over "$run" >> "$out/pauses.tsv"
  tail -n 1 "$out/pauses.tsv"
done

{
  printf 'copier\tmb_per_s\tlowest\thighest\tcpu_s_per_gb\tlowest\thighest\tpeak_mib\n'
  for copier in millrace mirrormaker; do
    row $copier "$(spread "$out/runs.tsv" mb_per_s $copier)" \
      "$(spread "$out/runs.tsv" cpu_s_per_gb $copier)" "$(highest "$out/runs.tsv" peak_mib $copier)"
  done
} | tee "$out/medians.tsv"

pause_ms=$(highest "$out/pauses.tsv" producer_pause_ms)
{
  row figure value aim result
  row throughput_ratio "$(judged_medians "$out/runs.tsv" mb_per_s millrace mirrormaker 'at least 2')"
  row cpu_ratio "$(judged_medians "$out/runs.tsv" cpu_s_per_gb millrace mirrormaker 'at most 0.25')"
  row peak_mib "$(judged_ratio "$(highest "$out/runs.tsv" peak_mib millrace)" 1 'at most 256')"
  [ -z "$pause_ms" ] || row longest_pause_s "$(judged_ratio "$pause_ms" 1000 'at most 5')"
} | tee "$out/ratios.tsv"
echo "$(date -uIs): $SECONDS s, $runs runs of $records records after $preheat s of load, $cut_overs cut-overs of" \
  "$partitions partitions, $("$millrace" --version), Kafka $kafka_version, MirrorMaker $mirrormaker_version," \
  "$(nproc) cores" | tee "$out/manifest.txt"
