# shellcheck shell=bash
# A single node
serve node
ready node
seq 10 | millrace produce --topic orders
run 'millrace log stats'
printed 'orders-0'
run '--to-offset N' 's/ N / 4 /'
prints '^readers +orders +0 +4 ' millrace groups describe --group readers
run '--before-offset N' 's/ N$/ 2/'
has_records 8 orders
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

# A cluster
for id in 1 2 3; do member "$id" broker,controller; done
eventually has_brokers 3
millrace topics create --topic orders --replication-factor 3
seq 10 | millrace produce --topic orders
# The other nodes lose their disks while node 1 is still in sync.
stop node-3
stop node-1 node-2
rm -r data-2 data-3

cp node-1.properties server.properties
run 'recover-quorum'
run 'recover-quorum' 's/--dry-run/--yes/'
for id in 1 2 3; do
  member "$id" broker,controller
  ready "node-$id"
done
inline 'millrace cluster status'
run 'elect-leaders --election-type unclean' 's/ T / orders /; s/ N$/ 0/'
eventually has_records 10 orders

aside=data-1/orders-0.0000000000000000-diverged
mkdir "$aside"
cp data-1/orders-0/*.log "$aside"
run 'set-aside list' "s/millrace-data/data-1/; s|discard PATH|& --yes|; s|PATH|$aside|"
eventually has_records 10 recovered
