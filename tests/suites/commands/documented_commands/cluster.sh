# shellcheck shell=bash
start 'millrace dev-cluster' dev-cluster.log
dev_cluster=$!
eventually has_brokers 3
run 'topics create --topic orders'
printed 'ReplicationFactor: 3'
kill "$dev_cluster"
wait "$dev_cluster"

# Three hosts
settings 'voters=1@host1:9093' template
for id in 1 2 3; do
  sed "s/^node.id=1/node.id=$id/; /^listeners/s/host1/host$id/g; s|/var/lib/millrace|host-$id|" \
    template > "host-$id.properties"
  serve "host-$id" "host-$id.properties"
done
eventually has_brokers 3 host1:9092
inline 'millrace cluster health --wait'
echo record | millrace produce --topic orders --bootstrap-server host2:9092
has_records 1 orders --bootstrap-server host3:9092
stop host-1 host-2 host-3

# Separate roles
settings 'listeners=CONTROLLER://ctl1' template
for id in 1 2 3; do
  sed "s/^node.id=1/node.id=$id/; /^listeners/s/ctl1/ctl$id/; s|/var/lib/millrace|ctl-$id|" \
    template > "ctl-$id.properties"
  serve "ctl-$id" "ctl-$id.properties"
done
settings 'listeners=PLAINTEXT://host4' broker.properties 's|/var/lib/millrace|broker|'
serve broker broker.properties
eventually has_brokers 1 host4:9092
stop broker
stop ctl-1 ctl-2 ctl-3

# Growing a single node
serve single --data-dir grown-1
ready single
echo record | millrace produce --topic orders
stop single
settings 'millrace.cluster.enable=true' template
for id in 1 2 3; do
  sed "s/^node.id=1/node.id=$id/; /^listeners/s/host1/host$id/g" template > "grown-$id.properties"
  serve "grown-$id" "grown-$id.properties" --data-dir "grown-$id"
  ready "grown-$id"
done
eventually has_brokers 3 host1:9092
inline 'cluster balance --replication-factor 3' 's/$/ --bootstrap-server host1:9092/'
inline 'configs alter --broker-defaults --add-config' 's/$/ --bootstrap-server host1:9092/'
eventually prints 'ReplicationFactor: 3' millrace topics describe --topic orders --bootstrap-server host1:9092
has_records 1 orders --bootstrap-server host3:9092
