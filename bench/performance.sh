#!/usr/bin/env bash
# Measures what docs/performance.md reports for this host's disk, except batching and core-costs,
# in under two hours. on-device.sh runs the sections on an imitated device.
#
#   performance.sh OUT [SECTION...]   runs these sections, or those up to `growth`
#   performance.sh --list             prints each section's planned seconds and its command
#
# A section replaces the folder OUT/SECTION with its results, and saves what it printed there in
# output.txt. Its command is added to OUT/commands.txt, and its planned and real duration to
# OUT/sections.tsv. After a section fails, the others still run, and the exit code is 1.
#
# Needs Java 17, Maven, jq, openssl, Python's confluent-kafka, 30 GB under OUT, and the programs of
# `cargo build --release --workspace` on the PATH. The further sections also need cargo, curl and
# SeaweedFS, and root for `cuts` and `busy-disk`. MILLRACE_BIN names another `millrace`.
# Variables in the environment, such as RUNS=5 or PREHEAT=60, override those that the plan names.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/harness.sh"
sections=()
declare -A planned_s=() commands=()

# Section, seconds on two idle cores, variables and command. OUT stands for the section's folder.
plan() { sections+=("$1") planned_s[$1]=$2 commands[$1]=${*:3}; }

bench='millrace bench run --out OUT'
settled='--preheat-limit 600'
both="--targets millrace,kafka $settled --repetitions 5"
fair='millrace bench fair --out OUT --preheat-limit 300 --repetitions 5'
# This varies only the guarantee. The batches have the default size of Kafka's Java client.
guarantees="$fair --duration 6 --batch-size 16k"
shared='millrace+millrace.shards.share.cpus=true'
checks=log.retention.check.interval.ms=15000

plan latency-1k 400 "$guarantees" --acks all --fsync-floor OUT --rate 1k --linger-ms 0
plan latency-10k 400 "$guarantees" --acks all --fsync-floor OUT --rate 10k --linger-ms 5
plan replicas 490 "$guarantees" --vary acks=all,1 --replication-factor 3 --rate 200 --linger-ms 0
plan capacity 1180 "$bench" capacity "$both" --duration 8
plan retention 780 "$bench" --targets millrace+$checks,kafka+$checks "$settled" --rate 25k \
  --partitions 3 --batch-size 64k --topic-config retention.bytes=268435456 --duration 300
plan maximum 620 RUNS=5 DURATION=10 WARMUP=2 PREHEAT=120 KAFKA_HEAP=6g ceiling.sh OUT maximum
plan production-day 1700 "$bench" production-day --targets millrace-3,kafka-3 "$settled" \
  --rate 100 --partitions 100
plan startup 60 RUNS=5 startup.py OUT
plan growth 70 growth.sh OUT
cited=("${sections[@]}")

# This would take the sections above beyond two hours.
plan batching 1800 "$fair" --duration 2 --rate 5k --design grid --vary batch.size=16384,131072

# These are for on-device.sh. The warm-up of device-share fills the page cache to its limit.
plan shards 500 "$guarantees" --acks all --fsync-floor OUT --rate 2k --linger-ms 0 --partitions 64 \
  --producers 20 --consumers 0 --arrivals poisson --cpus shared \
  --targets millrace+shards=1,$shared+shards=8,$shared+shards=32,kafka
plan device-share 600 "$bench" capacity "$both" --load keyed,full-batches --warmup 5 --duration 10

# These too run only if they are named. Their runs are short, so they give rough figures.
plan core-costs 500 RUNS=5 DURATION=6 core-costs.sh OUT
plan epoll 260 "$bench" --targets millrace+millrace.io.backend=epoll,millrace --rate 10k \
  --linger-ms 0 --vary mode=paced,saturate --warmup 1 --duration 10 --repetitions 5
plan one-node 1890 RUNS=3 DURATION=4 LONG_RUNS=3 LONG_DURATION=15 FACTOR=64 PREHEAT=120 ceiling.sh OUT
plan busy-disk 125 BROKERS=millrace DEVICES=basic busy-disk.sh OUT replay catchup compaction read
plan fail-over 320 KILLS=4 KAFKA_KILLS=1 RESTARTS=1 PARTITIONS=6 fail-over.sh OUT
plan cuts 20 CUTS=4 fail-over.sh OUT cuts
plan transactions 155 RUNS=3 PREHEAT=60 DURATION=3 transactions.sh OUT
plan queue 120 RUNS=3 RECORDS=500000 queue.sh OUT
plan mirror 210 RUNS=3 RECORDS=400000 mirror.sh OUT
plan tiering 205 RUNS=3 DURATION=5 LARGE_GIB=2 tiering.sh OUT
plan compaction 100 compaction.sh OUT

usage() {
  echo "usage: performance.sh OUT [SECTION...] | --list; the sections are: ${sections[*]}" >&2
  exit 2
}

total_planned_s() {
  local section total=0
  for section; do total=$((total + ${planned_s[$section]})); done
  echo "$total"
}

# Section. Returns the exit code of its command.
run_section() {
  local words word name command=()
  read -ra words <<< "${commands[$1]}"
  for word in "${words[@]}"; do
    name=${word%%=*}
    case $word in
      OUT) command+=("$out/$1") ;;
      [[:upper:]]*=*) command+=("$name=${!name:-${word#*=}}") ;;
      *) command+=("$word") ;;
    esac
  done
  echo "${command[*]}" >> "$out/commands.txt"
  env "${command[@]}" 2>&1 | tee "$out/$1/output.txt"
}

case ${1:-} in
  --list)
    row section seconds command >&2
    for section in "${sections[@]}"; do
      row "$section" "${planned_s[$section]}" "${commands[$section]}"
    done
    row total "$(total_planned_s "${cited[@]}")" "${cited[*]}"
    exit
    ;;
  '' | -*) usage ;;
esac
out=$1
shift
[ $# -gt 0 ] || set -- "${cited[@]}"
for section; do [[ $section && ${commands[$section]:-} ]] || usage; done
require_programs "${MILLRACE_BIN:=millrace}"
make_work_dir "$out"
trap 'exit 130' INT

# Some scripts take the binary from the PATH and others from MILLRACE_BIN, so both name the same.
MILLRACE_BIN=$(realpath "$(command -v "$MILLRACE_BIN")")
ln -s "$MILLRACE_BIN" "$work/millrace"
export MILLRACE_BIN PATH=$work:$here:$PATH

echo "# $(date -uIs), $(millrace --version), Linux $(uname -r), $(nproc) cores" >> "$out/commands.txt"
[ -e "$out/sections.tsv" ] || row section planned_s real_s result > "$out/sections.tsv"
failed=()
for section; do
  echo "== $section: planned for ${planned_s[$section]} s"
  began=$SECONDS status=0 result=ok
  rm -rf "${out:?}/$section"
  mkdir "$out/$section"
  drain
  run_section "$section" || status=$?
  # The benchmark exits with 3 if a run is invalid. Such a result is kept, unless records are missing.
  if [[ $status = 3 && ${commands[$section]} = 'millrace bench '* ]] &&
    (check_delivery "$out/$section/result.json"); then
    result='kept, with an invalid run'
  elif [ "$status" != 0 ]; then
    failed+=("$section") result="failed with exit code $status"
  fi
  real_s=$((SECONDS - began))
  echo "== $section: $result after $real_s s, planned for ${planned_s[$section]} s"
  row "$section" "${planned_s[$section]}" "$real_s" "$result" >> "$out/sections.tsv"
done

head -n 1 "$out/sections.tsv"
tail -n $# "$out/sections.tsv"
row total "$(total_planned_s "$@")" "$SECONDS"
[ ${#failed[@]} = 0 ] || fail "these sections failed: ${failed[*]}; see $out/SECTION/output.txt"
