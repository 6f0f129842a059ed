# shellcheck shell=bash
skip 'bench tune' 'It measures for minutes. The suite bench_settings runs it briefly.'
serve node
ready node
run 'kafka-producer-perf-test.sh'
printed '^1000 records sent'
# The payloads are random bytes, so lines cannot be counted.
committed_bytes() {
  millrace consume --topic orders --from-beginning --exit-at-end --isolation-level read_committed | wc -c
}
eventually prints '^101000$' committed_bytes
