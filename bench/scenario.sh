# shellcheck shell=bash
# What the scripts share that only call `millrace bench run`. Such a script defines a function for
# each of its parts, and ends with `run_parts`. They need jq, Java, Maven, and `millrace` of
# `cargo build --release` on the PATH.
#
# Each load has a folder in OUT, with its report. These tables cover all loads in OUT:
#
#   runs.tsv     every run. An invalid run has no latencies. For a backlog, the rate and the CPU
#                time are those of the read.
#   medians.tsv  the median and the range of each figure
#   ratios.tsv   each median divided by that of the load's last broker, with the aim if it has one
#
# These variables are optional:
#
#   MILLRACE_BIN   the program that generates the load
#   BROKER_BIN     the Millrace to measure, if it is another
#   RUNS, DURATION the number and the seconds of each broker's runs
#   PREHEAT        seconds of load on each new broker. By default, Kafka gets load until it settles.
#   CHECK_AIMS=1   makes the script fail if an aim is missed

# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "${BASH_SOURCE[0]}")")/harness.sh"
millrace=${MILLRACE_BIN:-millrace} runs=${RUNS:-5} duration=${DURATION:-3}
# shellcheck disable=SC2034 # The calling scripts use it.
no_fsync=log.flush.interval.messages=9223372036854775807
figures=(records_per_s p50_ms p99_ms p99_9_ms end_to_end_p99_ms cpu_us_per_record)
# The keys have the form "LOAD BROKER FIGURE", and the values are like "at least 1.2".
declare -A aims=()

# Load, flags. Runs it for `duration` after a second of warm-up, unless the scenario is `backlog`.
measure() {
  local flags=(--out "$out/$1" --repetitions "$runs" ${PREHEAT:+--preheat "$PREHEAT"})
  [ "$2" = backlog ] || flags+=(--warmup 1 --duration "$duration")
  [ -z "${BROKER_BIN:-}" ] || flags+=(--broker-binary "$(command -v "$BROKER_BIN")")
  bench_run "${@:2}" "${flags[@]}"
  check_delivery "$out/$1/result.json"
  runs_of "$1" > "$out/$1/runs.tsv"
}

# The same arguments. If EARLIER_BIN names an earlier build, it then runs the load too.
measure_earlier() {
  [ -z "${EARLIER_BIN:-}" ] || BROKER_BIN=$EARLIER_BIN measure "$1-earlier" "${@:2}"
}

# Load. Prints its lines of runs.tsv. A broker that the script has started appears by its name.
runs_of() {
  local name names=()
  for name in "${!address[@]}"; do names+=(--arg "${address[$name]}" "$name"); done
  jq -r --arg load "$1" "${names[@]}" '
    def per($unit): if . then (. / $unit * 1000 | round) / 1000 else "" end;
    (.manifest.scenario_toml | capture("record_size_bytes = (?<n>\\d+)").n | tonumber) as $size
    | .targets[] | (.point.target // .name) as $broker
    | [([$load] + (.point.settings // []) | join(",")), $ARGS.named[$broker] // $broker]
      + (.repetitions | to_entries[] | [.key + 1] + (.value
        | (.valid != false) as $is_valid | [if $is_valid then "yes" else "no" end]
        + if .backlog_read_bytes_per_s then
            [(.backlog_read_bytes_per_s / $size | round), "", "", "", "",
              (.backlog_read_broker_cpu_us_per_record | per(1))]
          else
            [(.throughput_records_per_s | round), (.ack_p50_us, .ack_p99_us, .ack_p99_9_us,
              .end_to_end_p99_us | if $is_valid then per(1000) else "" end),
              (.broker_cpu_us_per_record | per(1))]
          end)) | @tsv' "$out/$1/result.json"
}

medians() {
  local table=$out/runs.tsv figure key middles ranges middle low high
  row load broker runs invalid "${figures[@]}" "${figures[@]/%/_range}"
  keys_of "$table" 2 | while IFS=$'\t' read -ra key; do
    middles=() ranges=()
    for figure in "${figures[@]}"; do
      read -r middle low high <<< "$(spread "$table" "$figure" "${key[@]}")"
      middles+=("$middle") ranges+=("${middle:+$low to $high}")
    done
    row "${key[@]}" "$(values "$table" run "${key[@]}" | wc -l)" \
      "$(count_of no "$table" valid "${key[@]}")" "${middles[@]}" "${ranges[@]}"
  done
}

ratios() {
  local table=$out/runs.tsv load broker reference figure ours theirs aim
  row load figure ours reference ratio aim result
  keys_of "$table" 2 | while IFS=$'\t' read -r load broker; do
    reference=$(values "$table" broker "$load" | tail -n 1)
    [ "$broker" != "$reference" ] || continue
    for figure in "${figures[@]}"; do
      ours=$(median "$table" "$figure" "$load" "$broker")
      theirs=$(median "$table" "$figure" "$load" "$reference")
      aim=${aims[$load $broker $figure]:-}
      if [[ $ours && $theirs ]]; then
        row "$load" "$figure" "$broker" "$reference" "$(judged_ratio "$ours" "$theirs" "$aim")"
      elif [ "$aim" ]; then
        row "$load" "$figure" "$broker" "$reference" '' "$aim" miss
      fi
    done
  done
}

write_tables() {
  row load broker run valid "${figures[@]}" > "$out/runs.tsv"
  ! compgen -G "$out/*/runs.tsv" > /dev/null || cat "$out"/*/runs.tsv >> "$out/runs.tsv"
  medians > "$out/medians.tsv"
  ratios > "$out/ratios.tsv"
}

# The script's parts as A|B, those that run by default, and the script's arguments: OUT [PART]...
run_parts() {
  local usage="usage: ${0##*/} OUT [$1]..." parts part began
  [[ ${3:--} != -* ]] || fail "$usage"
  read -ra parts <<< "${*:4}"
  [ ${#parts[@]} != 0 ] || read -ra parts <<< "${2//|/ }"
  for part in "${parts[@]}"; do [[ $part =~ ^($1)$ ]] || fail "$usage"; done
  require_programs jq "$millrace" ${BROKER_BIN:+"$BROKER_BIN"} ${EARLIER_BIN:+"$EARLIER_BIN"}
  make_work_dir "$3"
  out=$(realpath "$3")
  for part in "${parts[@]}"; do
    began=$SECONDS
    "part_$part"
    write_tables
    echo "$(date -uIs) $part: $((SECONDS - began)) s, $("${BROKER_BIN:-$millrace}" --version)" \
      >> "$out/manifest.txt"
  done
  cat "$out/ratios.tsv"
  [ "${CHECK_AIMS:-}" != 1 ] || [ "$(count_of miss "$out/ratios.tsv" result)" = 0 ] ||
    fail "an aim was missed; see $out/ratios.tsv"
}
