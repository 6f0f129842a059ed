#!/usr/bin/env bash
# Compares the maximum throughput of the epoll backend with that of io_uring, in alternating runs of
# 3 s after 1 s of warm-up. The load is the native driver with records of
# 1 KiB, acks=all and 12 partitions, and an fsync before each acknowledgement.
#
# Prints each backend's median, range and spread (range / median), and the ratio of the medians.
# Writes the result and its report to OUT, where the brokers' data is meanwhile. Further arguments
# go to `millrace bench run`.
#
# Needs jq, io_uring, and an optimized binary in MILLRACE_BIN or on the PATH. For a quick check,
# lower RUNS (5) and DURATION (3 s).
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
out=${1:?usage: epoll-ratio.sh OUT [FLAG...]}
millrace=${MILLRACE_BIN:-millrace}
require_programs jq "$millrace"
make_work_dir "$out"

bench_run --out "$out" --mode saturate --consumers 0 \
  --warmup 1 --duration "${DURATION:-3}" --repetitions "${RUNS:-5}" \
  --targets millrace+millrace.io.backend=io_uring,millrace+millrace.io.backend=epoll \
  "${@:2}" >&2
check_delivery "$out/result.json"

table=$work/runs.tsv
jq -r '["backend", "rate", "valid"], (.targets[:2] | to_entries[] | [["io_uring", "epoll"][.key]]
  + (.value.repetitions[] | [.throughput_records_per_s, .valid])) | @tsv' "$out/result.json" > "$table"
for backend in io_uring epoll; do
  read -r middle low high < <(spread "$table" rate $backend)
  echo "$backend: median $(rounded 0 "$middle") records/s," \
    "$(rounded 0 "$low") to $(rounded 0 "$high")," \
    "spread $(rounded 0 "($high - $low) / $middle * 100") %," \
    "$(count_of false "$table" valid $backend) of $(values "$table" rate $backend | wc -l) runs invalid"
done
result=$(short_ratio "$(median "$table" rate epoll)" "$(median "$table" rate io_uring)")
echo "ratio: $result (aim: at least 0.6)"
