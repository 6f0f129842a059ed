import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.OffsetSpec;

/** One pass over the records of some producers. Java's consumer checks each batch's CRC. */
class Reader {
    volatile long records;
    private volatile long longestPauseMs;
    private volatile long[] endOffsets;
    private final Producers producers;
    private final Ledger ledger;
    private final Thread thread;

    /** A pass that must start at offset 0. With the settings of a group, it joins and commits. */
    Reader(Producers producers, Map<String, ?> group) {
        this(producers, group, new long[producers.topic.partitions()]);
    }

    Reader(Producers producers, Map<String, ?> group, long[] startOffsets) {
        this.producers = producers;
        ledger = new Ledger(producers.topic, startOffsets);
        thread = Run.start(() -> read(group));
    }

    /** The longest time between two polls that returned records. */
    long longestPauseMs() {
        return longestPauseMs;
    }

    /** After the producers have finished, reads to the end and checks the accounts. */
    void finish() throws Exception {
        endOffsets = producers.topic.offsets(OffsetSpec.latest());
        Run.await(producers.topic.name() + " is read", () -> !thread.isAlive());
        producers.check(ledger);
    }

    private boolean isAtEnd() {
        var ends = endOffsets;
        return ends != null
                && IntStream.range(0, ends.length).allMatch(i -> ledger.nextOffset(i) >= ends[i]);
    }

    private void read(Map<String, ?> group) {
        try (var consumer = Run.consumer(group)) {
            if (group.isEmpty()) {
                consumer.assign(producers.topic.all());
            } else {
                consumer.subscribe(List.of(producers.topic.name()));
            }
            for (long readAt = Run.nowMs(), committedAt = readAt; !isAtEnd(); ) {
                var polled = consumer.poll(Duration.ofMillis(200));
                for (var it : polled) {
                    var value = it.value();
                    ledger.enter(it.partition(), it.offset(), 1, value.getInt(), value.getInt());
                }
                if (polled.isEmpty()) {
                    continue;
                }
                if (records > 0) {
                    longestPauseMs = Math.max(longestPauseMs, Run.nowMs() - readAt);
                }
                readAt = Run.nowMs();
                records += polled.count();
                if (!group.isEmpty() && readAt - committedAt > 1000) {
                    consumer.commitSync();
                    committedAt = Run.nowMs();
                }
            }
        }
    }
}
