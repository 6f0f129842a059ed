# shellcheck shell=bash
mkdir -p target/release
ln -s "$(command -v millrace)" target/release
cp "$REPOSITORY/LICENSE" .
export MILLRACE_GROUP_INITIAL_REBALANCE_DELAY_MS=0

start 'cargo run --release' node.log 's|cargo run --release --|target/release/millrace|'
ready node
skip 'cargo test' 'It runs this test.'
run 'topics create --topic greetings'
printed '^hello, world$'
run 'groups describe'
printed '^hello, world$'
printed '^readers +greetings '
run 'kcat -P'
printed '^identical$'
inline 'millrace shims install'
prints '^greetings$' ~/.local/bin/kafka-topics.sh --bootstrap-server localhost:9092 --list
skip 'bench run' 'It measures for minutes. The suite bench_run runs the scenarios briefly.'
skip 'bench tune' 'It measures for minutes. The suite bench_settings runs it briefly.'
