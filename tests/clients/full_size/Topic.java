import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.LongSummaryStatistics;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.config.ConfigResource;

/** A topic with a replica of each partition on every node. */
record Topic(String name, int partitions) {
    /** Creates it, and waits until all its leaders respond. */
    static Topic create(String name, int partitions, Map<String, String> settings)
            throws Exception {
        var wanted = new NewTopic(name, partitions, (short) Run.NODES).configs(settings);
        Run.ADMIN.createTopics(List.of(wanted)).all().get();
        var topic = new Topic(name, partitions);
        topic.offsets(OffsetSpec.latest());
        return topic;
    }

    TopicPartition partition(int index) {
        return new TopicPartition(name, index);
    }

    List<TopicPartition> all() {
        return IntStream.range(0, partitions).mapToObj(this::partition).toList();
    }

    long[] offsets(OffsetSpec which) throws Exception {
        var request = new HashMap<TopicPartition, OffsetSpec>();
        all().forEach(partition -> request.put(partition, which));
        var found = Run.retry(() -> Run.ADMIN.listOffsets(request).all());
        return all().stream().mapToLong(partition -> found.get(partition).offset()).toArray();
    }

    List<TopicPartitionInfo> describe() throws Exception {
        var found = Run.retry(() -> Run.ADMIN.describeTopics(List.of(name)).allTopicNames());
        return found.get(name).partitions();
    }

    void set(String setting, String value) throws Exception {
        var topic = new ConfigResource(ConfigResource.Type.TOPIC, name);
        var change = new AlterConfigOp(new ConfigEntry(setting, value), AlterConfigOp.OpType.SET);
        Run.retry(() -> Run.ADMIN.incrementalAlterConfigs(Map.of(topic, List.of(change))).all());
    }

    /** The bytes of its replicas on these nodes. */
    LongSummaryStatistics sizes(List<Integer> nodes) throws Exception {
        return Run.retry(() -> Run.ADMIN.describeLogDirs(nodes).allDescriptions()).values().stream()
                .flatMap(directories -> directories.values().stream())
                .flatMap(directory -> directory.replicaInfos().entrySet().stream())
                .filter(replica -> replica.getKey().topic().equals(name))
                .mapToLong(replica -> replica.getValue().size())
                .summaryStatistics();
    }

    /** Waits until compaction has removed the record at this offset. */
    void awaitRemoval(int index, long offset) throws Exception {
        try (var consumer = Run.consumer(Map.of())) {
            consumer.assign(List.of(partition(index)));
            Run.await(name + " is compacted", () -> {
                consumer.seek(partition(index), offset);
                var records = consumer.poll(Duration.ofSeconds(30)).iterator();
                return records.hasNext() && records.next().offset() > offset;
            });
        }
    }
}
