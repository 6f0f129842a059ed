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
# MILLRACE_BIN names the binary (default: `millrace` on the PATH). Needs JDK 17, Maven, ss, 4 GiB of
# memory, and 3 ports from PORT (9792) on. Kafka's jars are in MILLRACE_KAFKA_LIB, or where a first
# `millrace bench run --targets kafka` has put them.
set -euo pipefail
out=${1:?usage: mirror.sh OUT}
here=$(dirname "$(realpath "$0")")
millrace=${MILLRACE_BIN:-millrace}
runs=${RUNS:-5} records=${RECORDS:-800000} preheat=${PREHEAT:-60} port=${PORT:-9792}
cut_overs=${CUT_OVERS:-3} partitions=${PARTITIONS:-1000}
cache=$HOME/.cache/millrace
version=$(grep -oP 'VERSION: &str = "\K[^"]+' "$here/src/kafka.rs")
lib=${MILLRACE_KAFKA_LIB:-$cache/kafka-$version/lib}
pom=$here/../tests/ecosystem/pom.xml
mirrormaker_version=$(grep -oP '<connect.version>\K[^<]+' "$pom")
mirrormaker=$cache/mirrormaker-$mirrormaker_version
old=127.0.0.1:$port new=127.0.0.1:$((port + 2))
sides=(--from "$old" --to "$new")
declare -A pid copy=([millrace]=events [mirrormaker]=old.events)

fail() { echo "mirror.sh: $1" >&2; exit 1; }

for program in "$millrace" java mvn ss; do
  command -v "$program" > /dev/null || fail "cannot find $program"
done
[ -d "$lib" ] || fail "Kafka's jars are not in $lib; set MILLRACE_KAFKA_LIB"
[ -z "$(ss -Hltn "sport >= :$port and sport < :$((port + 3))")" ] || fail "a port from $port on is in use; set PORT"
mkdir -p "$out"
work=$(realpath "$(mktemp -d -p "$out")")
trap '{ jobs -p | xargs -r kill -KILL || true; wait; } 2> /dev/null; rm -rf "$work"' EXIT

# As in Kafka's own start scripts.
java=(java -Dlog4j2.configurationFile="$here/kafka/log4j2.xml" -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20
  -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent)

# Name, command.
start() {
  : > "$out/$1.log"
  "${@:2}" &>> "$out/$1.log" &
  pid[$1]=$!
}

stop() { { kill -KILL "${pid[$1]}" && wait "${pid[$1]}"; } 2> /dev/null || true; }

# Name of a process, and a command that succeeds once that process has done its work.
wait_for() {
  local deadline=$((SECONDS + 180))
  until "${@:2}" &> /dev/null; do
    kill -0 "${pid[$1]}" 2> /dev/null || fail "$1 has ended; see $out/$1.log"
    [ "$SECONDS" -lt "$deadline" ] || fail "timed out waiting for $1; see $out/$1.log"
    sleep 0.05
  done
}

# Address, topic.
count() { "$millrace" offsets get -b "$1" --topic "$2" | awk -F: '{ sum += $3 } END { printf "%d\n", sum }'; }
# Topic, number of records.
target_has() { local found && found=$(count "$new" "$1") && [ "$found" = "$2" ]; }
cpu_ticks() { sed 's/.*) //' "/proc/$1/stat" | awk '{ print $12 + $13 }'; }
load() { "$millrace" bench load -b "$old" --topic events "$@" >> "$out/load.log"; }

fetch_mirrormaker() {
  [ ! -d "$mirrormaker" ] || return 0
  mvn -q -B dependency:copy-dependencies -f "$pom" -P mirrormaker -DoutputDirectory="$mirrormaker.new" >&2
  mv "$mirrormaker.new" "$mirrormaker"
}

start_brokers() {
  printf '%s\n' process.roles=broker,controller node.id=1 "controller.quorum.voters=1@127.0.0.1:$((port + 1))" \
    controller.listener.names=CONTROLLER "listeners=PLAINTEXT://$old,CONTROLLER://127.0.0.1:$((port + 1))" \
    "log.dirs=$work/kafka" offsets.topic.replication.factor=1 > "$work/kafka.properties"
  "${java[@]}" -XX:TieredStopAtLevel=1 -cp "$lib/*" kafka.tools.StorageTool format -t bWlsbHJhY2UtY29tcGFyZQ \
    -c "$work/kafka.properties" &> "$out/source.log" || fail "see $out/source.log"
  start source "${java[@]}" -Xms1g -cp "$lib/*" kafka.Kafka "$work/kafka.properties"
  start target "$millrace" serve --data-dir "$work/millrace" --set "listeners=PLAINTEXT://$new"
  wait_for target "$millrace" topics list -b "$new"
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
  start mirrormaker "${java[@]}" -Xms256m -cp "$mirrormaker/*" \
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

# Copier, run. Prints a row of runs.tsv.
measure_copy() {
  local process=${pid[$1]} wanted ticks begun ended
  wanted=$(count "$old" events) ticks=$(cpu_ticks "$process")
  sync
  sleep 1
  begun=$(date +%s%3N)
  kill -CONT "$process"
  wait_for "$1" target_has "${copy[$1]}" "$wanted"
  ended=$(date +%s%3N)
  kill -STOP "$process"
  awk -v row="$1\t$2" -v bytes=$((records * 1024)) -v ms=$((ended - begun)) -v hz="$(getconf CLK_TCK)" \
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
  start producer java -XX:TieredStopAtLevel=1 -Xmx256m -cp "$lib/*" "$here/kafka/Pause.java" "$old" "$new" "$topic"
  wait_for producer grep -qx writing "$out/producer.log"
  "$millrace" mirror cut-over "${sides[@]}" --topic "$topic" --yes &> "$log" || fail "see $log"
  wait "${pid[producer]}" || fail "see $out/producer.log"
  read -r pause acknowledged < <(tail -n 1 "$out/producer.log")
  target_has "$topic" "$acknowledged" || fail "$topic does not have the $acknowledged acknowledged records"
  printf '%s\t%s\t%s\t%s\n' "$1" "$pause" "$(grep -oiP 'writes paused for \K\d+' "$log")" \
    "$(awk '/^VmHWM/ { printf "%.0f", $2 / 1024 }' "/proc/${pid[wide]}/status")"
  stop wide
}

# Copier, column of runs.tsv. Prints the median, the lowest and the highest value.
spread() {
  awk -F'\t' -v copier="$1" -v column="$2" '$1 == copier { print $column }' "$out/runs.tsv" | sort -g |
    awk -v OFS='\t' '{ value[NR] = $1 }
      END { print (value[int((NR + 1) / 2)] + value[int(NR / 2) + 1]) / 2, value[1], value[NR] }'
}

fetch_mirrormaker
start_brokers
start_copiers
printf 'copier\trun\tmb_per_s\tcpu_s_per_gb\tpeak_mib\n' | tee "$out/runs.tsv"
order=(millrace mirrormaker)
for run in $(seq "$runs"); do
  load --records "$records"
  for copier in "${order[@]}"; do
    measure_copy "$copier" "$run" | tee -a "$out/runs.tsv"
  done
  order=("${order[1]}" "${order[0]}")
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
    printf '%s\t%s\t%s\t%s\n' $copier "$(spread $copier 3)" "$(spread $copier 4)" "$(spread $copier 5 | cut -f 3)"
  done
} | tee "$out/medians.tsv"

awk -F'\t' -v OFS='\t' -v pause="$(tail -n +2 "$out/pauses.tsv" | cut -f 2 | sort -g | tail -n 1)" '
  function row(figure, value, aim, is_met) { print figure, sprintf("%.2f", value), aim, (is_met ? "hit" : "miss") }
  NR == 1 { print "figure", "value", "aim", "result" }
  NR == 2 { rate = $2; cpu = $5; peak = $8 }
  NR == 3 {
    row("throughput_ratio", rate / $2, "at least 2", rate >= 2 * $2)
    row("cpu_ratio", cpu / $5, "at most 0.25", 4 * cpu <= $5)
    row("peak_mib", peak, "at most 256", peak <= 256)
    if (pause != "") row("longest_pause_s", pause / 1000, "at most 5", pause <= 5000)
  }' "$out/medians.tsv" | tee "$out/ratios.tsv"
echo "$(date -uIs): $SECONDS s, $runs runs of $records records after $preheat s of load, $cut_overs cut-overs of" \
  "$partitions partitions, $("$millrace" --version), Kafka $version, MirrorMaker $mirrormaker_version," \
  "$(nproc) cores" | tee "$out/manifest.txt"
