import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.BitSet;
import java.util.Map;
import java.util.Objects;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.ProducerRecord;

/**
 * A compacted topic of one partition. Two records of three have a new key, and the third updates or
 * deletes an earlier one. There is one idempotent producer, so a record follows from its offset.
 */
class Table {
    /** A cluster gets fewer records, so they are longer and still fill a segment. */
    private static final int VALUE_BYTES = 90 * Run.NODES - 15;

    final Topic topic = Topic.create("table", 1, Map.of("cleanup.policy", "compact"));
    private final int keys = 50_000 * Run.PERCENT / Run.NODES * 2;
    private final int records = keys / 2 * 3;
    private final Allowance allowance = new Allowance();
    private final Thread thread;
    private volatile int acknowledged;

    Table() throws Exception {
        thread = Run.start(this::produce);
    }

    void allow(int percent) {
        allowance.raiseTo((int) ((long) records * Math.min(percent, 100) / 100));
    }

    int percentDone() {
        return (int) (100L * acknowledged / records);
    }

    /** The last record replaces the one before it, whose removal shows that compaction is done. */
    private int key(int offset) {
        int earlierKeys = offset - offset / 3;
        if (offset % 3 < 2) {
            return earlierKeys;
        }
        long random = offset * 0x9E3779B97F4A7C15L >>> 32;
        return offset == records - 1 ? keys - 1 : (int) (random % earlierKeys);
    }

    private static ByteBuffer value(int offset) {
        int start = offset % (Run.NOISE.length - VALUE_BYTES);
        return offset % 300 == 2 ? null : ByteBuffer.wrap(Run.NOISE, start, VALUE_BYTES);
    }

    private void produce() throws Exception {
        Callback count = (at, error) -> {
            if (error != null) {
                Run.problem("failed", "Java in %s: %s", topic.name(), error);
            }
            acknowledged++;
        };
        try (var producer = Run.producer(FullSize.settings("none", 200_000))) {
            for (int offset = 0; offset < records && allowance.admits(offset); offset++) {
                boolean isPlanted = Run.PLANTS_FAULTS && offset == records - 3;
                var key = ByteBuffer.allocate(8).putLong(isPlanted ? keys - 1 : key(offset));
                var value = value(offset);
                var bytes =
                        value == null ? null : ByteBuffer.allocate(VALUE_BYTES).put(value).array();
                producer.send(new ProducerRecord<>(topic.name(), 0, key.array(), bytes), count);
            }
        }
        // The active segment is now compacted too, whatever the dirty ratio is.
        topic.set("max.compaction.lag.ms", "1000");
    }

    /** Offset 2 replaces one of the first two records, whose keys are their offsets. */
    void awaitFirstPass() throws Exception {
        topic.awaitRemoval(0, key(2));
    }

    /** Waits for compaction, and checks that exactly the last record of each key is left. */
    void finish() throws Exception {
        thread.join();
        topic.awaitRemoval(0, records - 2);
        Run.await("all replicas of the table are compacted", () -> {
            var sizes = topic.sizes(Run.NODE_IDS);
            return sizes.getMax() < sizes.getMin() * 1.01;
        });
        var isKeyKnown = new BitSet();
        var wanted = new BitSet();
        for (int offset = records - 1; offset >= 0; offset--) {
            wanted.set(offset, !isKeyKnown.get(key(offset)));
            isKeyKnown.set(key(offset));
        }
        try (var consumer = Run.consumer(Map.of("max.poll.records", 20_000))) {
            consumer.assign(topic.all());
            long end = consumer.endOffsets(topic.all()).get(topic.partition(0));
            while (consumer.position(topic.partition(0)) < end) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    int offset = (int) record.offset();
                    if (!wanted.get(offset)) {
                        Run.problem("uncompacted", "offset %d of the table", offset);
                    } else if (record.key().getLong() != key(offset)
                            || !Objects.equals(record.value(), value(offset))) {
                        Run.problem("changed", "offset %d of the table", offset);
                    }
                    wanted.clear(offset);
                }
            }
        }
        wanted.stream().forEach(at -> Run.problem("lost-key", "key %d, offset %d", key(at), at));
        Run.say("table: checked %,d keys, compacted from %,d records", keys, records);
    }
}
