#!/usr/bin/env bash
# Compares the maximum throughput of the epoll backend with that of io_uring, in alternating runs of
# 3 s after 1 s of warm-up. The load is that of against-kafka.sh: the native driver with records of
# 1 KiB, acks=all and 12 partitions, and an fsync before each acknowledgement.
#
# Prints each backend's median, range and spread (range / median), and the ratio of the medians.
# Writes the result and its report to OUT, where the brokers' data is meanwhile. Further arguments
# go to `millrace bench run`.
#
# Needs jq, io_uring, and an optimized binary in MILLRACE_BIN or on the PATH. For a quick check,
# lower RUNS (5) and DURATION (3 s).
set -euo pipefail
out=${1:?usage: epoll-ratio.sh OUT [FLAG...]}
millrace=${MILLRACE_BIN:-millrace}
for program in jq "$millrace"; do
  command -v "$program" > /dev/null || { echo "$program was not found" >&2; exit 1; }
done

# A run that misses its schedule (exit code 3) is kept, and counted as invalid below.
"$millrace" bench run --out "$out" --mode saturate --consumers 0 \
  --warmup 1 --duration "${DURATION:-3}" --repetitions "${RUNS:-5}" \
  --targets millrace+millrace.io.backend=io_uring,millrace+millrace.io.backend=epoll \
  "${@:2}" >&2 || [ $? = 3 ]

jq -e 'all(.targets[].delivery; .lost + .duplicated == 0)' "$out/result.json" > /dev/null ||
  { echo "records were lost or duplicated; see $out/result.json" >&2; exit 1; }

jq -r '
  def median: sort | (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2;
  def rates: [.repetitions[].throughput_records_per_s];
  def line($name): ([.repetitions[] | select(.valid == false)] | length) as $invalid | rates
    | "\($name): median \(median | round) records/s, \(min | round) to \(max | round), "
      + "spread \((max - min) / median * 100 | round) %, \($invalid) of \(length) runs invalid";
  .targets as [$io_uring, $epoll]
  | ($io_uring | line("io_uring")), ($epoll | line("epoll")),
    "ratio: \(($epoll | rates | median) / ($io_uring | rates | median) * 100 | round / 100) (aim: at least 0.6)"
' "$out/result.json"
