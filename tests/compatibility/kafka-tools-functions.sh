# What the checks in kafka-tools.sh call. `$KAFKA_LIB` has the jars.

set -uo pipefail
# What runs meanwhile is a process group, and ends as one.
set -m
T=t$$-$RANDOM
G=g$$-$RANDOM
D=$(mktemp -d)
# What is left to kill decides nothing.
trap 'rm -rf "$D"; for job in $(jobs -p); do kill -- "-$job" 2> /dev/null || true; done' EXIT

tool() { java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx256m -cp "$KAFKA_LIB/*" "$@"; }
with_server() { local class=$1; shift; tool "org.apache.kafka.tools.$class" --bootstrap-server "$BROKER" "$@"; }

topics() { with_server TopicCommand "$@"; }
configs() { with_server ConfigCommand "$@"; }
consumer_groups() { with_server consumer.group.ConsumerGroupCommand "$@"; }
groups() { with_server GroupsCommand "$@"; }
share_groups() { with_server consumer.group.ShareGroupCommand "$@"; }
share_consume() { with_server consumer.ConsoleShareConsumer --timeout-ms 60000 "$@"; }
share_perf() { with_server ShareConsumerPerformance "$@"; }
client_metrics() { with_server ClientMetricsCommand "$@"; }
console_producer() { with_server ConsoleProducer "$@"; }
consume() { with_server consumer.ConsoleConsumer --timeout-ms 30000 "$@" 2> "$D/errors"; }
consume_meanwhile() { with_server consumer.ConsoleConsumer "$@" > /dev/null 2>&1 & }
get_offsets() { with_server GetOffsetShell "$@"; }
delete_records() { with_server DeleteRecordsCommand "$@"; }
log_dirs() { with_server LogDirsCommand "$@"; }
api_versions() { with_server BrokerApiVersionsCommand "$@"; }
cluster() { tool org.apache.kafka.tools.ClusterTool "$@"; }
features() { with_server FeatureCommand "$@"; }
quorum() { with_server MetadataQuorumCommand "$@"; }
transactions() { with_server TransactionsCommand "$@"; }
leader_election() { with_server LeaderElectionCommand "$@"; }
reassign() { with_server reassign.ReassignPartitionsCommand "$@"; }
streams_resetter() { with_server StreamsResetter "$@"; }
producer_perf() { tool org.apache.kafka.tools.ProducerPerformance "$@"; }
consumer_perf() { tool org.apache.kafka.tools.ConsumerPerformance "$@"; }
end_to_end() { tool org.apache.kafka.tools.EndToEndLatency "$@"; }
verifiable_producer() { with_server VerifiableProducer "$@"; }
verifiable_consumer() { with_server VerifiableConsumer "$@"; }

# Makes the topic with so many partitions (1) and writes "line 1" to "line N".
produce_lines() {
  topics --create --topic "$T" --partitions "${2:-1}" &&
    seq 1 "$1" | sed 's/^/line /' | console_producer --topic "$T"
}

# Runs a command, which may fail, prints what it says, and wants a line of it like the pattern.
has() {
  local pattern=$1 said
  shift
  said=$("$@" 2>&1) || true
  printf '%s\n' "$said"
  grep -qE -- "$pattern" <<< "$said" || { echo "no line like: $pattern"; return 1; }
}

# The opposite; the command itself has to succeed.
lacks() {
  local pattern=$1 said
  shift
  said=$("$@" 2>&1) || { printf '%s\n' "$said"; return 1; }
  printf '%s\n' "$said"
  ! grep -qE -- "$pattern" <<< "$said" || { echo "a line like: $pattern"; return 1; }
}
