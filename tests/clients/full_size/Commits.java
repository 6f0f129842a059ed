import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;

/**
 * Groups that commit offsets, and read each one back before they replace it. All belong to
 * partition 0 of the offsets topic, so that its segments fill and are compacted.
 */
class Commits {
    static final Topic OFFSETS = new Topic("__consumer_offsets", 50);
    private static final int GROUPS = 100;
    private static final int OFFSETS_PER_REQUEST = 10;
    private static final String METADATA = "m".repeat(200 * Run.NODES - 50);

    private final int requests = (10 * Run.PERCENT + Run.NODES - 1) / Run.NODES;
    private final Allowance allowance = new Allowance();
    private final AtomicLong done = new AtomicLong();
    private final List<Thread> threads = new ArrayList<>();

    Commits(Topic topic) {
        for (int number = 0; threads.size() < GROUPS; number++) {
            String group = "group-" + number;
            if (group.hashCode() >= 0 && group.hashCode() % OFFSETS.partitions() == 0) {
                threads.add(Run.start(() -> commit(group, topic)));
            }
        }
    }

    void allow(int percent) {
        allowance.raiseTo((requests * percent + 99) / 100);
    }

    int percentDone() {
        return (int) (100 * done.get() / GROUPS / requests);
    }

    void finish() throws Exception {
        allowance.close();
        Run.join(threads);
        OFFSETS.awaitRemoval(0, 0);
        Run.say("commits: checked %,d offsets", done.get() * OFFSETS_PER_REQUEST);
    }

    private void commit(String group, Topic topic) throws InterruptedException {
        int cycle = Math.min(topic.partitions() / OFFSETS_PER_REQUEST - 1, 1 + requests / 10);
        var expected = new HashMap<TopicPartition, OffsetAndMetadata>();
        try (var consumer = Run.consumer(Map.of("group.id", group))) {
            Runnable check = () -> {
                if (!consumer.committed(expected.keySet()).equals(expected)) {
                    Run.problem("lost-commit", "%s has other offsets than it committed", group);
                }
            };
            for (int request = 0; allowance.admits(request); request++) {
                // The second commit is never replaced, so it must outlast compaction and the kill.
                int first = (request == 1 ? cycle : request % cycle) * OFFSETS_PER_REQUEST;
                if (request % cycle == 0) {
                    check.run();
                }
                var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
                for (int index = first; index < first + OFFSETS_PER_REQUEST; index++) {
                    offsets.put(topic.partition(index), new OffsetAndMetadata(request, METADATA));
                }
                if (!Run.PLANTS_FAULTS || request < requests - 1) {
                    consumer.commitSync(offsets);
                }
                expected.putAll(offsets);
                done.incrementAndGet();
            }
            check.run();
        }
    }
}
