# shellcheck shell=bash
for id in 1 2 3; do member "$id" broker,controller; done
ready node-1 node-2 node-3
eventually has_brokers 3
millrace topics create --topic orders --partitions 4 --replication-factor 2
seq 100 | millrace produce --topic orders
inline 'millrace cluster health --wait'
run 'cluster health --wait 2m'
printed '"healthy":true'
run 'topics describe --unavailable-partitions'
inline 'topics elect-leaders --all-topic-partitions'

run 'cluster load --topic orders'
printed 'HEAVIEST-CLIENT'
inline 'cluster balance --by load --dry-run'
printed 'PLANNED-LOAD'

inline 'cluster balance --topic orders --replication-factor 3'
eventually prints 'ReplicationFactor: 3' millrace topics describe --topic orders

member 4 broker
eventually has_brokers 4
run 'cluster balance --dry-run'
eventually prints 'Replicas: [0-9,]*4' millrace topics describe --topic orders

inline 'cluster balance --by bytes'
printed 'PLANNED-SIZE'

run 'plan.json'
eventually prints 'Partition: 0.*Replicas: 3,2,1\s' millrace topics describe --topic orders

inline 'millrace cluster drain --broker 2'
millrace cluster drain --broker 2 --undo
inline 'millrace cluster remove-voter --node 2'
millrace cluster add-voter --node 2
inline 'millrace configs describe --broker-defaults'

run 'cluster decommission --broker 2'
stop node-2
eventually has_brokers 3
inline 'cluster decommission --broker 2 --undo'
has_records 100 orders

run '--broker-logger 1'
run 'retention.bytes='
echo key:value | millrace produce --topic users --key-separator :
