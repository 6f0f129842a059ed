# shellcheck shell=bash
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

aside=data-1/orders-0.0123456789abcdef-diverged
mkdir "$aside"
cp data-1/orders-0/*.log "$aside"
run 'set-aside list' "s/millrace-data/data-1/; s|discard PATH|& --yes|; s|PATH|$aside|"
eventually has_records 10 recovered
