#!/usr/bin/env bash
# Measures how fast 16 Java share consumers work off a backlog in 4 partitions of one node, with the
# broker's CPU time and memory. They have Kafka's default settings, and accept every record. The
# records are uncompressed, in batches of 16 KiB, and are written before the clock starts.
#
#   millrace        Millrace with its defaults, which fsync every acknowledgement
#   kafka-flush     Apache Kafka with flush.messages=1 for __share_group_state
#   kafka-default   The same JVM with its defaults, which confirm before fsync
#
# Writes every run to OUT/runs.tsv, medians and ranges to OUT/medians.tsv, and ratios to
# OUT/ratios.tsv. The brokers' data is in OUT meanwhile. Takes 3 to 4 minutes.
#
# MILLRACE_BIN names the binary (default: `millrace` on the PATH). Needs JDK 17, ss, 3 GiB of memory,
# 8 GB of disk, and 3 ports from PORT (9792) on. Kafka's jars are in MILLRACE_KAFKA_LIB, or where a
# first `millrace bench run --targets kafka` has put them. The other variables are RUNS (5), RECORDS
# (1000000 in a run), RECORD_SIZE (100) and PREHEAT (60 s of load on Kafka).
set -euo pipefail
out=${1:?usage: queue.sh OUT}
here=$(dirname "$(realpath "$0")")
millrace=${MILLRACE_BIN:-millrace} port=${PORT:-9792}
runs=${RUNS:-5} records=${RECORDS:-1000000} size=${RECORD_SIZE:-100}
version=$(grep -oP 'VERSION: &str = "\K[^"]+' "$here/src/kafka.rs")
lib=${MILLRACE_KAFKA_LIB:-$HOME/.cache/millrace/kafka-$version/lib}

fail() { echo "queue.sh: $1" >&2; exit 1; }

for program in "$millrace" java ss; do
  command -v "$program" > /dev/null || fail "cannot find $program"
done
[ -d "$lib" ] || fail "Kafka's jars are not in $lib; set MILLRACE_KAFKA_LIB"
[ -z "$(ss -Hltn "sport >= :$port and sport < :$((port + 3))")" ] || fail "a port is in use; set PORT"
mkdir -p "$out"
work=$(realpath "$(mktemp -d -p "$out")")
trap '{ jobs -p | xargs -r kill -KILL || true; wait; } 2> /dev/null; rm -rf "$work"' EXIT
java=(java -Dlog4j2.configurationFile="$here/kafka/log4j2.xml" -cp "$lib/*")

"$millrace" serve --set "listeners=PLAINTEXT://127.0.0.1:$port" --set "log.dirs=$work/millrace" \
  &> "$out/millrace.log" &
millrace_pid=$!

printf '%s\n' process.roles=broker,controller node.id=1 "log.dirs=$work/kafka" \
  "listeners=PLAINTEXT://127.0.0.1:$((port + 1)),CONTROLLER://127.0.0.1:$((port + 2))" \
  controller.listener.names=CONTROLLER "controller.quorum.voters=1@127.0.0.1:$((port + 2))" \
  offsets.topic.replication.factor=1 share.coordinator.state.topic.{replication.factor,min.isr}=1 \
  > "$work/kafka.properties"
"${java[@]}" -XX:TieredStopAtLevel=1 kafka.tools.StorageTool format -t bWlsbHJhY2UtY29tcGFyZQ \
  -c "$work/kafka.properties" &> "$out/kafka.log" || fail "see $out/kafka.log"
# As in Kafka's own start script.
"${java[@]}" -Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 \
  -XX:+ExplicitGCInvokesConcurrent kafka.Kafka "$work/kafka.properties" &> "$out/kafka.log" &
kafka_pid=$!

"${java[@]}" -Xms768m -Xmx768m -XX:+UseParallelGC "$here/kafka/Queue.java" "$out" "$runs" "$records" "$size" \
  "${PREHEAT:-60}" "127.0.0.1:$port" $millrace_pid "127.0.0.1:$((port + 1))" $kafka_pid \
  2> "$out/client.log" | tee "$out/runs.tsv" || fail "the client failed; see $out/client.log"
cat "$out/medians.tsv" "$out/ratios.tsv"
echo "$(date -uIs): $SECONDS s, $runs runs of $records records of $size B, $("$millrace" --version)," \
  "Kafka's jars in $(basename "$(dirname "$lib")"), $(nproc) cores" | tee "$out/manifest.txt"
