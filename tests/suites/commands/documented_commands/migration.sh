# shellcheck shell=bash
# The import. This node stands in for Kafka.
serve node
ready node
seq 10 | millrace produce --topic orders
millrace groups reset-offsets --group readers --topic orders:0 --to-offset 4 --execute
millrace topics create --topic users --config cleanup.policy=compact
echo key:value | millrace produce --topic users --key-separator :
run '--export > offsets.csv'
stop node

# Its segments have the format of Kafka's.
mv millrace-data old-data
for partition in orders-0 users-0; do
  mkdir -p "kafka/$partition"
  cp "old-data/$partition"/*.log "kafka/$partition"
done
run 'millrace log import' 's|/var/lib/kafka|kafka|'
serve node
ready node
has_records 1 users
run '--from-file offsets.csv'
prints '^readers +orders +0 +4 ' millrace groups describe --group readers
stop node

# The mirror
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
