#!/usr/bin/env bash
# Tests ../harness.sh and ../performance.sh. It needs no broker, and takes about a second.
set -euo pipefail
# shellcheck source=bench/harness.sh
source "$(dirname "$(realpath "$0")")/../harness.sh"
make_work_dir "${TMPDIR:-/tmp}"

# Expected output with | for tabs and ; between lines, command.
expect() {
  local found
  found=$("${@:2}" | tr '\t' '|' | paste -sd ';')
  [ "$found" = "$1" ] || fail "'${*:2}' printed '$found', not '$1'"
}

exit_code() { "$@" &> "$work/output" && echo 0 || echo $?; }

# Runs shell code in a script of its own, with a directory in $1.
script() { bash -euo pipefail -c "source \"\$0\"; $1" "$here/harness.sh" "$work/script"; }

test_medians() {
  local table=$work/runs.tsv
  printf '%s\t%s\t%s\n' load broker rate 'a b' ours 100 'a b' ours 9 'a b' ours '' 'a b' ours 20 \
    'a b' kafka 1234568 'a b' kafka 1234567 a ours 0 > "$table"
  expect '20|9|100' spread "$table" rate 'a b' ours
  expect 1234567.5 median "$table" 3 'a b' kafka
  expect '0|0|0' spread "$table" rate a
  expect '' spread "$table" rate a kafka
  expect 1234568 highest "$table" rate
  expect 2 count_of kafka "$table" broker 'a b'
  expect 0 count_of kafka "$table" broker a
  expect 'a|ours;a b|kafka;a b|ours' keys_of "$table" 2
  expect '0.00|at most 1|hit' judged_medians "$table" rate a 'a b' 'at most 1'
}

test_ratios() {
  expect 0.67 ratio 2 3
  expect 10.0 ratio 100 10 1
  expect 0.00 ratio 0 3
  expect 10 short_ratio 100 10
  expect 1.2 short_ratio 12 10
  expect '0.25 (0 to 2)' with_range 1 <<< '1.25 1 3'
  expect 1.2 rounded 2 '1199 / 1000'
  expect -0.13 rounded 2 '0.875 - 1'
  expect '10.00|at least 2|hit' judged_ratio 10 1 'at least 2'
  expect '1.20|at least 1.2|hit' judged_ratio 12 10 'at least 1.2'
  expect '1.20|at least 1.2|miss' judged_ratio 1199 1000 'at least 1.2'
  expect '0.70|at most 0.7|hit' judged_ratio 2.1 3 'at most 0.7'
  expect '0.70|at most 0.7|miss' judged_ratio 701 1000 'at most 0.7'
  expect '2.00||' judged_ratio 2 1 ''
  expect '|at most 1|' judged_ratio '' 1 'at most 1'
  expect '|at least 1|' judged_ratio 1 '' 'at least 1'
  expect '|at least 1|' judged_ratio 1 0 'at least 1'
}

drain() { printf '~'; }
show_turn() { row "$run" "$@"; }

test_alternation() {
  expect '~1|a|x y;~1|b c|x y;~2|b c|x y;~2|a|x y' alternate 2 a 'b c' -- show_turn 'x y'
  expect '~a;~b;~c;~b;~c;~a;~c;~a;~b;~a;~b;~c' alternate 4 a b c -- echo
  expect '' alternate 0 a b -- echo
  expect 1 exit_code script 'drain() { :; }; alternate 1 a b -- test = b'
}

# shellcheck disable=SC2016 # The inner script expands the variables.
test_processes() {
  expect 1 exit_code script 'make_work_dir "$1"; start broker echo no disk; wait_for broker false'
  expect 'harness.sh: broker has ended: no disk' cat "$work/output"
  expect 7 exit_code script 'make_work_dir "$1"; start "a b" sleep 600
    wait_for "a b" grep -q ^sleep /proc/$!/cmdline; kill -STOP $!; echo $!; exit 7'
  expect 1 exit_code kill -0 "$(cat "$work/output")"
  expect '' ls "$work/script"
}

# A copy of performance.sh runs two stand-ins, of which the first fails.
test_sections() {
  local performance=(env -u RUNS PREHEAT=1 MILLRACE_BIN=/bin/true "$work/performance.sh" "$work/o t")
  cp "$here"/{harness,performance}.sh "$work"
  echo 'drain() { :; }' >> "$work/harness.sh"
  printf '#!/bin/sh\nexit 3\n' > "$work/queue.sh"
  printf '#!/bin/sh\nprintenv RUNS PREHEAT\n' > "$work/mirror.sh"
  chmod +x "$work"/{queue,mirror}.sh
  expect 2 exit_code "${performance[@]}" mirror unknown
  expect 1 exit_code "${performance[@]}" queue mirror
  expect 0 exit_code "${performance[@]}" mirror
  expect 'failed with exit code 3;ok;ok' values "$work/o t/sections.tsv" result
  expect '3;1' cat "$work/o t/mirror/output.txt"
  "$here/performance.sh" --list > "$work/plan.tsv"
  [ "$(values "$work/plan.tsv" 2 total)" -lt 7200 ] || fail "the plan takes two hours or more"
}

test_medians
test_ratios
test_alternation
test_processes
test_sections
echo "the tests of the benchmark scripts passed"
