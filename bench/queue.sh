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
# MILLRACE_BIN names the binary (default: `millrace` on the PATH). Needs JDK 17, 3 GiB of memory,
# 8 GB of disk, and 3 ports from PORT (9792) on. The other variables are RUNS (5), RECORDS
# (1000000 in a run), RECORD_SIZE (100) and PREHEAT (60 s of load on Kafka).
# MILLRACE_KAFKA_LIB names a folder with Kafka's jars. Without it, Maven downloads them.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: queue.sh OUT}
millrace=${MILLRACE_BIN:-millrace} port=${PORT:-9792}
runs=${RUNS:-5} records=${RECORDS:-1000000} size=${RECORD_SIZE:-100}

require_programs "$millrace"
require_ports "$port" 3
make_work_dir "$out"
logs=$out
start_millrace millrace "$port"
start_kafka kafka $((port + 1))

# The client alternates the runs itself, so that its JVM stays warm. It also writes the medians and
# ratios, from figures that are not yet rounded.
"${java[@]}" -Xms768m -Xmx768m -XX:+UseParallelGC "$here/kafka/Queue.java" "$out" "$runs" "$records" "$size" \
  "${PREHEAT:-60}" "${address[millrace]}" "${pid[millrace]}" "${address[kafka]}" "${pid[kafka]}" \
  2> "$out/client.log" | tee "$out/runs.tsv" || fail "the client failed; see $out/client.log"
cat "$out/medians.tsv" "$out/ratios.tsv"
echo "$(date -uIs): $SECONDS s, $runs runs of $records records of $size B, $("$millrace" --version)," \
  "Kafka's jars in $(basename "$(dirname "$kafka_lib")"), $(nproc) cores" | tee "$out/manifest.txt"
