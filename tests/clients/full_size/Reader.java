import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.OffsetSpec;

/** One pass over the records of some producers. Java's consumer checks each batch's CRC. */
class Reader {
    volatile long records;
    private volatile long longestPauseMs;
    private volatile long[] endOffsets;
    private final Topic topic;
    private final Consumer<Ledger> check;
    private final Ledger ledger;
    private final Thread thread;

    /** A pass that must start at offset 0. With the settings of a group, it joins and commits. */
    Reader(Producers producers, Map<String, ?> group) {
        this(producers, group, new long[producers.topic.partitions()]);
    }

    Reader(Producers producers, Map<String, ?> group, long[] startOffsets) {
        this(producers.topic, producers::check, group, startOffsets);
    }

    /** At the end, `check` compares the accounts with what was sent. */
    Reader(Topic topic, Consumer<Ledger> check, Map<String, ?> settings, long[] startOffsets) {
        this.topic = topic;
        this.check = check;
        ledger = new Ledger(topic, startOffsets);
        thread = Run.start(() -> read(settings));
    }

    /** The pass has seen all records before this offset. */
    long position(int partition) {
        return ledger.nextOffset(partition);
    }

    /** The longest time between two polls that returned records. */
    long longestPauseMs() {
        return longestPauseMs;
    }

    /** After the producers have finished, reads to the end and checks the accounts. */
    void finish() throws Exception {
        endOffsets = topic.offsets(OffsetSpec.latest());
        Run.await(topic.name() + " is read", () -> !thread.isAlive());
        check.accept(ledger);
    }

    private boolean isAtEnd() {
        var ends = endOffsets;
        return ends != null
                && IntStream.range(0, ends.length).allMatch(i -> ledger.nextOffset(i) >= ends[i]);
    }

    private void read(Map<String, ?> settings) {
        boolean hasGroup = settings.containsKey("group.id");
        try (var consumer = Run.consumer(settings)) {
            if (!hasGroup) {
                consumer.assign(topic.all());
            } else {
                consumer.subscribe(List.of(topic.name()));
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
                if (hasGroup && readAt - committedAt > 1000) {
                    consumer.commitSync();
                    committedAt = Run.nowMs();
                }
            }
        }
    }
}
