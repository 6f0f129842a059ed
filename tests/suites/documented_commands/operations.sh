# shellcheck shell=bash
serve node
ready node
seq 10 | millrace produce --topic orders
run 'millrace log stats'
printed 'orders-0'
run '--to-offset N' 's/ N / 4 /'
prints '^readers +orders +0 +4 ' millrace groups describe --group readers
run '--before-offset N' 's/ N$/ 2/'
has_records 8 orders
run '--broker-logger 1'
run 'retention.bytes='
echo key:value | millrace produce --topic users --key-separator :
# This node stands in for Kafka.
run '--export > offsets.csv'
stop node

# A frozen copy. The directory mnt/data exists only as a file system of its own.
truncate -s 1G disk
mkfs.ext4 -q disk
mkdir -p mnt/data backup
mount -o loop disk mnt/data
trap 'fsfreeze --unfreeze mnt/data 2> /dev/null || true' EXIT
serve node --data-dir mnt/data/millrace
ready node
seq 5 | millrace produce --topic orders
run 'fsfreeze --freeze' 's| /| |g'
stop node
inline 'millrace log verify /backup/millrace' 's| /| |'
serve node --data-dir backup/millrace
ready node
has_records 5 orders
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
