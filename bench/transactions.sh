#!/usr/bin/env bash
# Measures the commits per second of one producer with one record of 100 B per transaction, on three
# nodes with three replicas and min.insync.replicas=2. Kafka's Java client runs in turn against:
#
#   millrace        Millrace with its defaults, which fsync every write
#   kafka-flush     Apache Kafka with log.flush.interval.messages=1, also for __transaction_state
#   kafka-default   Apache Kafka with its defaults, which acknowledge before fsync
#
# Both Kafka variants are the same three JVMs, whose cluster-wide setting is changed between runs.
# Writes every run to OUT/runs.tsv, medians and ranges to OUT/medians.tsv, and ratios to
# OUT/ratios.tsv. The brokers' data is in OUT meanwhile. Takes about 5 minutes.
#
# MILLRACE_BIN names the binary (default: `millrace` on the PATH). Needs JDK 17, ss, 4 GiB of memory,
# and 113 ports from PORT (9592) on. Kafka's jars are in MILLRACE_KAFKA_LIB, or where a first
# `millrace bench run --targets kafka` has put them. For a quick check, lower RUNS (5), DURATION (6 s)
# and PREHEAT (90 s of load on Kafka).
set -euo pipefail
out=${1:?usage: transactions.sh OUT}
here=$(dirname "$(realpath "$0")")
millrace=${MILLRACE_BIN:-millrace}
runs=${RUNS:-5} duration=${DURATION:-6} preheat=${PREHEAT:-90} port=${PORT:-9592}
cache=$HOME/.cache/millrace
version=$(grep -oP 'VERSION: &str = "\K[^"]+' "$here/src/kafka.rs")
lib=${MILLRACE_KAFKA_LIB:-$cache/kafka-$version/lib}

fail() { echo "transactions.sh: $1" >&2; exit 1; }

for program in "$millrace" java ss; do
  command -v "$program" > /dev/null || fail "cannot find $program"
done
[ -d "$lib" ] || fail "Kafka's jars are not in $lib; set MILLRACE_KAFKA_LIB"
for first in 0 10 50 100 110; do
  used=$(ss -Hltn "sport >= :$((port + first)) and sport < :$((port + first + 3))")
  [ -z "$used" ] || fail "a port from $((port + first)) on is in use; set PORT"
done
mkdir -p "$out"
work=$(realpath "$(mktemp -d -p "$out")")
kafka_pids=()
trap 'kill -KILL "${kafka_pids[@]}" 2> /dev/null || true; jobs -p | xargs -r kill 2> /dev/null || true
  wait 2> /dev/null; rm -rf "$work"' EXIT

java=(java -Dlog4j2.configurationFile="$here/kafka/log4j2.xml" -cp "$lib/*")
# As in Kafka's own start script.
broker_jvm=(-Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35
  -XX:+ExplicitGCInvokesConcurrent)
replication=(min.insync.replicas=2 transaction.state.log.replication.factor=3
  transaction.state.log.min.isr=2)

# The controller ports are 100 above the client ports, as in `millrace dev-cluster`.
start_kafka() {
  local node first=$((port + 10)) voters
  voters=1@127.0.0.1:$((first + 100)),2@127.0.0.1:$((first + 101)),3@127.0.0.1:$((first + 102))
  for node in 1 2 3; do
    printf '%s\n' process.roles=broker,controller node.id=$node "controller.quorum.voters=$voters" \
      controller.listener.names=CONTROLLER "log.dirs=$work/kafka-$node" "${replication[@]}" \
      "listeners=PLAINTEXT://127.0.0.1:$((first + node - 1)),CONTROLLER://127.0.0.1:$((first + node + 99))" \
      > "$work/kafka-$node.properties"
  done
  "${java[@]}" -XX:TieredStopAtLevel=1 kafka.tools.StorageTool format -t bWlsbHJhY2UtY29tcGFyZQ \
    -c "$work/kafka-1.properties" &> "$out/kafka-format.log" || fail "see $out/kafka-format.log"
  # A copy saves the start of a JVM. A node without a directory ID makes one at startup.
  for node in 2 3; do
    cp -r "$work/kafka-1" "$work/kafka-$node"
    sed -i "s/^node.id=.*/node.id=$node/; /^directory.id=/d" "$work/kafka-$node/meta.properties"
  done
  for node in 1 2 3; do
    "${java[@]}" "${broker_jvm[@]}" kafka.Kafka "$work/kafka-$node.properties" &> "$out/kafka-$node.log" &
    kafka_pids+=($!)
  done
}

start_millrace() {
  : > "$out/millrace.log"
  "$millrace" dev-cluster --port "$port" --data-dir "$work/millrace" "${replication[@]/#/--set=}" \
    &>> "$out/millrace.log" &
  until grep -q 'is ready on' "$out/millrace.log"; do
    kill -0 $! 2> /dev/null || fail "Millrace did not start: $(tail -n 1 "$out/millrace.log")"
    sleep 0.1
  done
}

# Broker, column of runs.tsv. Prints the median, the lowest and the highest value.
spread() {
  awk -F'\t' -v broker="$1" -v column="$2" '$1 == broker { print $column }' "$out/runs.tsv" | sort -g |
    awk -v OFS='\t' '{ value[NR] = $1 }
      END { print (value[int((NR + 1) / 2)] + value[int(NR / 2) + 1]) / 2, value[1], value[NR] }'
}

start_millrace
start_kafka

# Millrace has no JIT compiler. Its warm-up creates the internal topic and warms the client.
"${java[@]}" -Xmx512m "$here/kafka/Commits.java" "$runs" "$duration" \
  millrace "127.0.0.1:$port" $((preheat / 18)) unchanged \
  kafka-flush "127.0.0.1:$((port + 10))" $((preheat / 2)) 1 \
  kafka-default "127.0.0.1:$((port + 10))" $((preheat / 2)) default \
  2> "$out/client.log" | tee "$out/runs.tsv" ||
  fail "the client failed; see $out/client.log"

{
  printf 'broker\tcommits_per_s\tlowest\thighest\tp50_ms\tp99_ms\n'
  for broker in millrace kafka-flush kafka-default; do
    printf '%s\t%s\t%s\t%s\n' $broker "$(spread $broker 4)" "$(spread $broker 5 | cut -f 1)" \
      "$(spread $broker 6 | cut -f 1)"
  done
} | tee "$out/medians.tsv"

awk -F'\t' -v OFS='\t' 'NR == 1 { print "reference", "ratio", "aim", "result" } NR == 2 { ours = $2 }
  NR == 3 { print $1, sprintf("%.2f", ours / $2), "at least 1.0", (ours >= $2 ? "hit" : "miss") }
  NR == 4 { print $1, sprintf("%.2f", ours / $2), "", "" }' "$out/medians.tsv" | tee "$out/ratios.tsv"
echo "$(date -uIs): $SECONDS s, $runs runs of $duration s, $("$millrace" --version), Kafka's jars in" \
  "$(basename "$(dirname "$lib")"), $(nproc) cores" | tee "$out/manifest.txt"
