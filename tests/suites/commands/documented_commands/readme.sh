# shellcheck shell=bash
mkdir -p target/release
ln -s "$(command -v millrace)" target/release
export MILLRACE_GROUP_INITIAL_REBALANCE_DELAY_MS=0

start 'cargo run --release' node.log 's|cargo run --release --|target/release/millrace|'
ready node
run 'topics create --topic greetings'
settings 'Created topic' shown.txt
diff shown.txt "${test_root:?}/output"
prints '^hello, world$' millrace consume --topic greetings --group readers --from-beginning --exit-at-end
prints '^readers +greetings ' millrace groups describe --group readers
kcat -P -b 127.0.0.1:9092 -t files "$REPOSITORY/LICENSE"
kcat -C -b 127.0.0.1:9092 -t files -o -1 -c 1 -f '%s' | cmp - "$REPOSITORY/LICENSE"
inline 'millrace shims install'
prints '^greetings$' ~/.local/bin/kafka-topics.sh --bootstrap-server localhost:9092 --list
skip 'millrace dev-cluster' 'It needs the ports of the broker above. The suite cluster_start runs it.'
skip 'bench run --rate' 'It measures for a minute. The suite bench_faults kills nodes under a load.'
skip 'bench run small' 'It measures for minutes. The suite bench_run runs the scenarios briefly.'
