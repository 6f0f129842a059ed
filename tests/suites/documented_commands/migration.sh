# shellcheck shell=bash
for host in host1 host2; do
  printf '%s\n' "listeners=PLAINTEXT://$host:9092" "log.dirs=data-$host" > "$host.properties"
  serve "$host" "$host.properties"
done
ready host1 host2
seq 10 | millrace produce --topic orders -b host1:9092
run 'mirror check'
printed 'can be moved'
start 'mirror run' mirror.log
has_copy() { prints "^$1:0:10$" millrace offsets get --topic "$1" -b host2:9092; }
eventually has_copy orders
run 'mirror status'
run 'topics delete'
eventually has_copy orders

run 'cut-over --cancel'
run 'cut-over --from' 's/$/ --yes/'
printed '^writes paused'
seq 5 | millrace produce --topic orders -b host2:9092
run 'mirror back' 's/$/ --yes/'
has_records 15 orders -b host1:9092

seq 10 | millrace produce --topic payments -b host1:9092
eventually has_copy payments
stop host1
run 'cut-over --force' 's/$/ --yes/'
seq 5 | millrace produce --topic payments -b host2:9092
has_records 15 payments -b host2:9092
