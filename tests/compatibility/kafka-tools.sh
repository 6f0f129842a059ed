# Checks of Apache Kafka's own command line tools. Each begins with its name and runs alone, in a
# shell of its own: `$T` is a topic's name that nobody else has, `$G` a group's, `$BROKER` the
# address, `$NODES` the number of nodes, `$D` an empty folder. `has PATTERN COMMAND...` wants a line
# like that of what is printed, `lacks` wants none.

## topics-create
has "^Created topic $T\.$" topics --create --topic $T --partitions 3 --replication-factor 1

## topics-create-twice-is-refused
topics --create --topic $T
has "Topic '$T' already exists" topics --create --topic $T

## topics-create-if-not-exists
topics --create --topic $T
topics --create --if-not-exists --topic $T

## topics-create-bad-name-is-refused
has "invalid|illegal" topics --create --topic "a/b"

## topics-create-too-many-replicas-is-refused
many=$((NODES + 2))
has "eplication factor: $many larger than available brokers|Unable to replicate the partition $many" topics --create --topic $T --replication-factor $many

## topics-create-zero-partitions-is-refused
has "partitions" topics --create --topic $T --partitions 0

## topics-create-with-assignment
topics --create --topic $T --replica-assignment 1,1
has "PartitionCount: 2" topics --describe --topic $T

## topics-create-with-settings
topics --create --topic $T --config retention.ms=60000 --config cleanup.policy=compact
has "Configs:.*cleanup.policy=compact.*retention.ms=60000|Configs:.*retention.ms=60000.*cleanup.policy=compact" topics --describe --topic $T

## topics-create-with-bad-setting-is-refused
has "Unknown topic config name: no.such.thing" topics --create --topic $T --config no.such.thing=1

## topics-create-with-bad-value-is-refused
has "Invalid value" topics --create --topic $T --config retention.ms=soon

## topics-list
topics --create --topic $T
has "^$T$" topics --list

## topics-list-excludes-internal
produce_lines 1
consume --topic $T --from-beginning --max-messages 1 --group $G
has "^__consumer_offsets$" topics --list
lacks "^__consumer_offsets$" topics --list --exclude-internal

## topics-describe
topics --create --topic $T --partitions 2
has "Topic: $T.*TopicId: .{22}.*PartitionCount: 2.*ReplicationFactor: $NODES" topics --describe --topic $T
has "Topic: $T.*Partition: 1.*Leader: [1-$NODES].*Replicas: [1-$NODES,]{$((2 * NODES - 1))}.*Isr: [1-$NODES,]{$((2 * NODES - 1))}" topics --describe --topic $T

## topics-describe-by-id
topics --create --topic $T
id=$(topics --describe --topic $T | sed -n 's/.*TopicId: \([^[:space:]]*\).*/\1/p' | head -1)
has "Topic: $T" topics --describe --topic-id "$id"

## topics-describe-unknown-is-refused
has "does not exist as expected" topics --describe --topic $T

## topics-describe-overrides-only
topics --create --topic $T --config retention.ms=60000
has "$T" topics --describe --topics-with-overrides

## topics-describe-unavailable-is-empty
lacks "Partition" topics --describe --unavailable-partitions

## topics-describe-under-replicated-is-empty
lacks "Partition" topics --describe --under-replicated-partitions

## topics-describe-under-min-isr
topics --create --topic $T --config min.insync.replicas=$((NODES + 1))
has "$T" topics --describe --under-min-isr-partitions

## topics-add-partitions
topics --create --topic $T --partitions 1
topics --alter --topic $T --partitions 4
has "PartitionCount: 4" topics --describe --topic $T

## topics-fewer-partitions-is-refused
topics --create --topic $T --partitions 4
has "4 partition\(s\)" topics --alter --topic $T --partitions 2

## topics-delete
topics --create --topic $T
topics --delete --topic $T
lacks "^$T$" topics --list

## topics-delete-unknown-is-refused
has "does not exist as expected" topics --delete --topic $T

## topics-delete-and-create-again-is-empty
produce_lines 5
topics --delete --topic $T
topics --create --topic $T
has "^$T:0:0$" get_offsets --topic $T

## configs-topic-describe
topics --create --topic $T --config retention.ms=60000
has "retention.ms=60000 sensitive=false synonyms=\{DYNAMIC_TOPIC_CONFIG:retention.ms=60000" configs --describe --entity-type topics --entity-name $T

## configs-topic-describe-all
topics --create --topic $T
has "segment.bytes=1073741824 sensitive=false synonyms=\{DEFAULT_CONFIG:log.segment.bytes=1073741824\}" configs --describe --all --entity-type topics --entity-name $T

## configs-topic-alter
topics --create --topic $T
has "Completed updating config for topic $T" configs --alter --entity-type topics --entity-name $T --add-config retention.ms=70000,segment.bytes=2000000
has "retention.ms=70000" configs --describe --entity-type topics --entity-name $T

## configs-topic-delete
topics --create --topic $T --config retention.ms=60000
configs --alter --entity-type topics --entity-name $T --delete-config retention.ms
lacks "retention.ms" configs --describe --entity-type topics --entity-name $T

## configs-topic-append-to-list
topics --create --topic $T --config cleanup.policy=delete
configs --alter --entity-type topics --entity-name $T --add-config "cleanup.policy=[compact,delete]"
has "cleanup.policy=compact,delete" configs --describe --entity-type topics --entity-name $T

## configs-topic-bad-value-is-refused
topics --create --topic $T
has "Invalid value" configs --alter --entity-type topics --entity-name $T --add-config min.insync.replicas=none

## configs-unknown-topic-is-refused
has "not.exist|UnknownTopicOrPartition|does not host" configs --alter --entity-type topics --entity-name $T --add-config retention.ms=1

## configs-broker-describe-all
has "log.retention.hours=|log.retention.ms=" configs --describe --all --entity-type brokers --entity-name 1

## configs-broker-alter
configs --alter --entity-type brokers --entity-name 1 --add-config log.cleaner.threads=2
has "log.cleaner.threads=2 sensitive=false synonyms=\{DYNAMIC_BROKER_CONFIG:log.cleaner.threads=2" configs --describe --entity-type brokers --entity-name 1
configs --alter --entity-type brokers --entity-name 1 --delete-config log.cleaner.threads
lacks "log.cleaner.threads" configs --describe --entity-type brokers --entity-name 1

## configs-broker-default
configs --alter --entity-type brokers --entity-default --add-config log.retention.ms=7200000
has "log.retention.ms=7200000" configs --describe --entity-type brokers --entity-default
topics --create --topic $T
has "retention.ms=7200000.*DYNAMIC_DEFAULT_BROKER_CONFIG" configs --describe --all --entity-type topics --entity-name $T
configs --alter --entity-type brokers --entity-default --delete-config log.retention.ms

## configs-broker-read-only-is-refused
has "Cannot update these configs dynamically" configs --alter --entity-type brokers --entity-name 1 --add-config log.dirs=/elsewhere

## configs-broker-loggers
has "=(INFO|WARN|ERROR|DEBUG)" configs --describe --entity-type broker-loggers --entity-name 1

## configs-groups
configs --alter --entity-type groups --entity-name $G --add-config consumer.session.timeout.ms=50000
has "consumer.session.timeout.ms=50000" configs --describe --entity-type groups --entity-name $G

## configs-client-quotas
configs --alter --entity-type clients --entity-name $T --add-config producer_byte_rate=1000000
has "producer_byte_rate=1000000" configs --describe --entity-type clients --entity-name $T
configs --alter --entity-type clients --entity-name $T --delete-config producer_byte_rate
lacks "producer_byte_rate" configs --describe --entity-type clients --entity-name $T

## configs-user-quotas
configs --alter --entity-type users --entity-name $T --entity-type clients --entity-default --add-config request_percentage=50
has "request_percentage=50" configs --describe --entity-type users --entity-name $T --entity-type clients --entity-default

## console-produce-and-consume
produce_lines 10
[ "$(consume --topic $T --from-beginning --max-messages 10 | sort | head -1)" = "line 1" ]

## console-produce-with-keys
topics --create --topic $T
printf 'k1:v1\nk2:v2\n' | console_producer --topic $T --reader-property parse.key=true --reader-property key.separator=:
has "^k2-v2$" consume --topic $T --from-beginning --max-messages 2 --formatter-property print.key=true --formatter-property key.separator=-

## console-produce-with-headers
topics --create --topic $T
printf 'h1:a,h2:b\tvalue\n' | console_producer --topic $T --reader-property parse.headers=true
has "^h1:a,h2:b.value$" consume --topic $T --from-beginning --max-messages 1 --formatter-property print.headers=true

## console-produce-compressed
topics --create --topic $T
for codec in gzip snappy lz4 zstd; do echo $codec | console_producer --topic $T --compression-codec $codec; done
[ "$(consume --topic $T --from-beginning --max-messages 4 | sort | tr '\n' ' ')" = "gzip lz4 snappy zstd " ]

## console-produce-auto-creates
echo one | console_producer --topic $T
has "^one$" consume --topic $T --from-beginning --max-messages 1

## console-consume-offset
produce_lines 10 1
has "^line 8$" consume --topic $T --partition 0 --offset 7 --max-messages 1

## console-consume-details
produce_lines 1 1
has "CreateTime:[0-9]+.*Partition:0.*Offset:0" consume --topic $T --from-beginning --max-messages 1 --formatter-property print.timestamp=true --formatter-property print.partition=true --formatter-property print.offset=true

## console-consume-group-goes-on
produce_lines 10 1
consume --topic $T --from-beginning --max-messages 4 --group $G
has "^line 5$" consume --topic $T --max-messages 1 --group $G

## console-consume-several-topics
produce_lines 1 1
first=$T; T=$T-more; produce_lines 1 1
[ "$(consume --include "$first|$T" --from-beginning --max-messages 2 | wc -l)" = 2 ]

## console-consume-consumer-protocol
produce_lines 3 1
[ "$(consume --topic $T --from-beginning --max-messages 3 --group $G --command-property group.protocol=consumer | grep -c line)" = 3 ]

## console-consume-offsets-topic
produce_lines 1 1
consume --topic $T --from-beginning --max-messages 1 --group $G
has "\"group\":\"$G\".*\"offset\":1" consume --topic __consumer_offsets --from-beginning --formatter org.apache.kafka.tools.consumer.OffsetsMessageFormatter

## get-offsets
produce_lines 7 1
has "^$T:0:7$" get_offsets --topic $T
has "^$T:0:0$" get_offsets --topic $T --time earliest
has "^$T:0:7$" get_offsets --topic $T --time latest
echo later | console_producer --topic $T
has "^$T:0:7$" get_offsets --topic $T --time max-timestamp

## get-offsets-by-time
produce_lines 3 1
has "^$T:0:0$" get_offsets --topic $T --time 1
lacks "^$T:" get_offsets --topic $T --time $(( ($(date +%s) + 86400) * 1000 ))

## get-offsets-of-chosen-partitions
produce_lines 3 3
[ "$(get_offsets --topic-partitions "$T:1-3" | wc -l)" = 2 ]

## delete-records
produce_lines 9 1
echo "{\"partitions\":[{\"topic\":\"$T\",\"partition\":0,\"offset\":4}],\"version\":1}" > $D/json
has "partition: $T-0.*low_watermark: 4" delete_records --offset-json-file $D/json
has "^$T:0:4$" get_offsets --topic $T --time earliest
has "^line 5$" consume --topic $T --from-beginning --max-messages 1

## delete-records-out-of-range-is-refused
produce_lines 3 1
echo "{\"partitions\":[{\"topic\":\"$T\",\"partition\":0,\"offset\":99}],\"version\":1}" > $D/json
has "out of range|not within the range|OffsetOutOfRange" delete_records --offset-json-file $D/json

## groups-list
produce_lines 1 1
consume --topic $T --from-beginning --max-messages 1 --group $G
has "^$G$" consumer_groups --list
has "^$G .*Classic" groups --list

## groups-list-by-state
produce_lines 1 1
consume --topic $T --from-beginning --max-messages 1 --group $G
has "$G.*Empty" consumer_groups --list --state
has "$G" consumer_groups --list --state empty
lacks "$G" consumer_groups --list --state stable

## groups-describe
produce_lines 5 1
consume --topic $T --from-beginning --max-messages 3 --group $G
has "$G +$T +0 +3 +5 +2" consumer_groups --describe --group $G

## groups-describe-state
produce_lines 1 1
consume --topic $T --from-beginning --max-messages 1 --group $G
has "$G .*Empty +0" consumer_groups --describe --group $G --state

## groups-describe-members
produce_lines 1 2
consume_meanwhile --topic $T --group $G
until consumer_groups --describe --group $G --members | grep -E "$G .*console-consumer.* 2 *$"; do sleep 1; done

## groups-describe-unknown-is-refused
has "does not exist|GroupIdNotFound" consumer_groups --describe --group $G

## groups-delete
produce_lines 1 1
consume --topic $T --from-beginning --max-messages 1 --group $G
has "Deletion of requested consumer groups \('$G'\) was successful" consumer_groups --delete --group $G
lacks "^$G$" consumer_groups --list

## groups-delete-active-is-refused
produce_lines 1 1
consume_meanwhile --topic $T --group $G
until consumer_groups --describe --group $G --state | grep Stable; do sleep 1; done
has "not empty|GroupNotEmpty" consumer_groups --delete --group $G

## groups-delete-offsets
produce_lines 1 1
consume --topic $T --from-beginning --max-messages 1 --group $G
has "$T +0 +Successful" consumer_groups --delete-offsets --group $G --topic $T

## groups-reset-to-earliest
produce_lines 5 1
consume --topic $T --from-beginning --max-messages 5 --group $G
has "$G +$T +0 +0" consumer_groups --reset-offsets --to-earliest --group $G --topic $T --execute
has "^line 1$" consume --topic $T --max-messages 1 --group $G

## groups-reset-dry-run
produce_lines 5 1
consume --topic $T --from-beginning --max-messages 5 --group $G
has "$G +$T +0 +3" consumer_groups --reset-offsets --shift-by -2 --group $G --topic $T --dry-run
has "$G +$T +0 +5 +5 +0" consumer_groups --describe --group $G

## groups-reset-by-time
produce_lines 5 1
consume --topic $T --from-beginning --max-messages 5 --group $G
has "$G +$T +0 +0" consumer_groups --reset-offsets --to-datetime 2020-01-01T00:00:00.000 --group $G --topic $T --execute

## groups-reset-new-group
produce_lines 5 1
has "$G +$T +0 +2" consumer_groups --reset-offsets --to-offset 2 --group $G --topic $T:0 --execute
has "^line 3$" consume --topic $T --max-messages 1 --group $G

## log-dirs
produce_lines 5 1
has "\"partition\":\"$T-0\",\"size\":[1-9]" log_dirs --describe --topic-list $T

## broker-api-versions
has "Produce\(0\): 0 to 1[0-9]" api_versions
has "ListOffsets\(2\): " api_versions
lacks "UNKNOWN" api_versions

## cluster-id
has "Cluster ID: .{22}" cluster cluster-id --bootstrap-server $BROKER

## cluster-endpoints
has "127.0.0.1" cluster list-endpoints --bootstrap-server $BROKER

## features-describe
has "Feature: metadata.version" features describe

## quorum-status
has "LeaderId: +[1-$NODES]" quorum describe --status
has "^[1-$NODES] .*Leader" quorum describe --replication

## transactions-list-is-empty
lacks "Ongoing" transactions list

## transactions-describe-producers
produce_lines 1 1
has "ProducerId" transactions describe-producers --topic $T --partition 0

## leader-election
topics --create --topic $T
has "already the preferred|Valid replica already elected|successfully" leader_election --election-type preferred --topic $T --partition 0

## reassign-list-is-empty
has "No partition reassignments found" reassign --list

## share-groups-consume-and-reset
produce_lines 5 1
configs --alter --group $G --add-config share.auto.offset.reset=earliest
has "^line 2$" share_consume --topic $T --group $G --max-messages 2
has "^$G +$T +0 +2 +3" share_groups --describe --group $G
has "^$G +$T +0 +0" share_groups --reset-offsets --group $G --topic $T --to-earliest --execute
has ", 5, [0-9]+$" share_perf --topic $T --group $G --num-records 5 --timeout 60000
has "^$T +Successful" share_groups --delete-offsets --group $G --topic $T
has "was successful" share_groups --delete --group $G

## client-metrics-subscription
client_metrics --alter --name $G --metrics org.apache.kafka.producer. --interval 60000 --match client_id=$G
has "interval.ms=60000" client_metrics --describe --name $G
client_metrics --delete --name $G
lacks "^$G$" client_metrics --list

## streams-resetter
produce_lines 5 1
consume --topic $T --from-beginning --max-messages 5 --group $G
has "Reset-offsets for input topics|Seek-to-beginning for input topics" streams_resetter --application-id $G --input-topics $T
has "^$T:0:5$" get_offsets --topic $T
has "^line 1$" consume --topic $T --max-messages 1 --group $G

## producer-performance
topics --create --topic $T --partitions 3
has "^20000 records sent" producer_perf --topic $T --num-records 20000 --record-size 100 --throughput -1 --producer-props bootstrap.servers=$BROKER

## consumer-performance
topics --create --topic $T --partitions 3
producer_perf --topic $T --num-records 20000 --record-size 100 --throughput -1 --producer-props bootstrap.servers=$BROKER
has "20000," consumer_perf --topic $T --messages 20000 --bootstrap-server $BROKER --timeout 20000

## end-to-end-latency
topics --create --topic $T
has "Percentiles" end_to_end --bootstrap-server $BROKER --topic $T --num-records 500 --producer-acks all --record-size 100

## verifiable-producer-and-consumer
topics --create --topic $T
has "\"sent\":100,\"acked\":100" verifiable_producer --topic $T --max-messages 100
has "records_consumed.*\"count\":" verifiable_consumer --topic $T --group-id $G --max-messages 100 --reset-policy earliest
