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
# MILLRACE_BIN names the binary (default: `millrace` on the PATH). Needs JDK 17, 4 GiB of memory,
# and 113 ports from PORT (9592) on. For a quick check, lower RUNS (5), DURATION (6 s)
# and PREHEAT (90 s of load on Kafka).
# MILLRACE_KAFKA_LIB names a folder with Kafka's jars. Without it, Maven downloads them.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: transactions.sh OUT}
millrace=${MILLRACE_BIN:-millrace}
runs=${RUNS:-5} duration=${DURATION:-6} preheat=${PREHEAT:-90} port=${PORT:-9592}

require_programs "$millrace" java
for first in 0 10 50 100 110; do require_ports $((port + first)) 3; done
make_work_dir "$out"
logs=$out

replication=(min.insync.replicas=2 transaction.state.log.replication.factor=3
  transaction.state.log.min.isr=2)
start_millrace_cluster millrace "$port" "${replication[@]/#/--set=}"
start_kafka_cluster kafka $((port + 10)) "${replication[@]}"

# The client alternates the runs itself, so that its JVM stays warm.
# Millrace has no JIT compiler. Its warm-up creates the internal topic and warms the client.
"${java[@]}" -Xmx512m "$here/kafka/Commits.java" "$runs" "$duration" \
  millrace "127.0.0.1:$port" $((preheat / 18)) unchanged \
  kafka-flush "127.0.0.1:$((port + 10))" $((preheat / 2)) 1 \
  kafka-default "127.0.0.1:$((port + 10))" $((preheat / 2)) default \
  2> "$out/client.log" | tee "$out/runs.tsv" ||
  fail "the client failed; see $out/client.log"

table=$out/runs.tsv
{
  printf 'broker\tcommits_per_s\tlowest\thighest\tp50_ms\tp99_ms\n'
  for broker in millrace kafka-flush kafka-default; do
    row $broker "$(spread "$table" commits_per_s $broker)" "$(median "$table" p50_ms $broker)" \
      "$(median "$table" p99_ms $broker)"
  done
} | tee "$out/medians.tsv"

{
  row reference ratio aim result
  row kafka-flush "$(judged_medians "$table" commits_per_s millrace kafka-flush 'at least 1.0')"
  row kafka-default "$(judged_medians "$table" commits_per_s millrace kafka-default '')"
} | tee "$out/ratios.tsv"
echo "$(date -uIs): $SECONDS s, $runs runs of $duration s, $("$millrace" --version), Kafka's jars in" \
  "$(basename "$(dirname "$kafka_lib")"), $(nproc) cores" | tee "$out/manifest.txt"
