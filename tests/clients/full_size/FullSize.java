import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.OffsetSpec;

/**
 * The load at full size. No part of it gets far ahead of the slowest. So on a host of any speed,
 * the kill hits all of them, and retention deletes no record before it is read.
 */
class FullSize {
    private static final int LEAD_PERCENT = 4;
    private static final int OLD_READERS_AT_PERCENT = 50;
    private static final int COMPACTED_AT_PERCENT = 68;
    private static final int KILL_AT_PERCENT = 75;
    private static final int RETAINED_PERCENT = 15;
    private static final long SEGMENT_BYTES = (1L << 30) * Run.PERCENT / 100;

    /** gzip is rare, because it costs the clients most. */
    private static final List<String> CODECS =
            List.of("lz4", "none", "zstd", "snappy", "lz4", "none", "zstd", "snappy", "gzip");

    /** Producers, and a reader that follows them. */
    private record Stream(Producers producers, int rounds, Reader tail) {
        static Stream start(
                Topic topic, int megabytes, int pairs, List<Integer> sizes, int batchBytes)
                throws Exception {
            var producers = new Producers(topic, pairs, sizes, true,
                    pair -> settings(CODECS.get(pair % CODECS.size()), batchBytes));
            long rounds = (megabytes * 10_000L * Run.PERCENT - 1) / producers.bytesPerRound() + 1;
            return new Stream(producers, (int) rounds, new Reader(producers, Map.of()));
        }

        Topic topic() {
            return producers.topic;
        }

        long bytes() {
            return rounds * producers.bytesPerRound();
        }

        int percentDone() {
            return (int) (100 * tail.records / producers.recordsPerRound() / rounds);
        }
    }

    private final Stream retained;
    private final Stream history;
    private final Stream wide;
    private final List<Stream> streams;
    private final long retentionBytes;
    private final Table table = new Table();
    private final Commits commits;
    private final List<Reader> readers = new ArrayList<>();

    /** With the table, one node gets 15 GB and a cluster 5. All but `wide` fill their segments. */
    FullSize() throws Exception {
        boolean isAlone = Run.NODES == 1;
        var topic = Topic.create("retained", isAlone ? 2 : 1, Map.of());
        retained = Stream.start(topic, isAlone ? 7300 : 1650, 5, Producers.round(10_000), 500_000);
        retentionBytes = retained.bytes() / topic.partitions() * RETAINED_PERCENT / 100;
        topic.set("retention.bytes", "" + retentionBytes);
        topic = Topic.create("history", isAlone ? 2 : 1, Map.of());
        history = Stream.start(topic, isAlone ? 4000 : 1250, 4, Producers.round(4_000), 65_536);
        topic = Topic.create("wide", isAlone ? 100 : 50, Map.of());
        var sizes = Collections.nCopies(15, 2_000);
        wide = Stream.start(topic, isAlone ? 2400 : 800, 200, sizes, 16_384);
        streams = List.of(retained, history, wide);
        commits = new Commits(topic);
    }

    /** Java spins while it retries several requests, so the many small producers have only one. */
    static Map<String, ?> settings(String codec, int batchBytes) {
        return Map.of("enable.idempotence", true, "compression.type", codec,
                "batch.size", batchBytes, "linger.ms", 20, "delivery.timeout.ms", Run.TIMEOUT_MS,
                "max.in.flight.requests.per.connection", batchBytes > 16_384 ? 5 : 1);
    }

    void run() throws Exception {
        writeUntil(OLD_READERS_AT_PERCENT);
        readers.add(new Reader(history.producers, Map.of()));
        readers.add(new Reader(wide.producers, Map.of()));
        writeUntil(COMPACTED_AT_PERCENT);
        table.awaitFirstPass();
        writeUntil(KILL_AT_PERCENT);
        Run.say("kill %d", Math.max(1, leaderOfTable()));
        var restart = Run.start(System.in::read);
        writeUntil(100 - LEAD_PERCENT);
        for (var stream : streams) {
            stream.producers.finish();
            stream.tail.finish();
            String text = "%s: checked %,d records of at least %,d MB after compression";
            Run.say(text, stream.topic().name(), stream.tail.records, stream.bytes() / 1_000_000);
        }
        restart.join();
        commits.finish();
        checkReplicas();
        // What was read before the kill must still be there after it.
        readers.add(new Reader(history.producers, Map.of()));
        readers.add(new Reader(wide.producers, Map.of()));
        readers.add(new Reader(retained.producers, Map.of(), awaitRetention()));
        for (var reader : readers) {
            reader.finish();
        }
        Run.say("old data: checked %,d records", readers.stream().mapToLong(r -> r.records).sum());
        table.finish();
    }

    private int leaderOfTable() throws Exception {
        var leader = table.topic.describe().get(0).leader();
        return leader == null ? -1 : leader.id();
    }

    private void writeUntil(int percent) throws Exception {
        long movedAt = Run.nowMs();
        for (int before = -1; before < percent; Thread.sleep(50)) {
            var done = new TreeMap<String, Integer>();
            streams.forEach(stream -> done.put(stream.topic().name(), stream.percentDone()));
            done.put("commits", commits.percentDone());
            done.put("table", table.percentDone());
            int least = Collections.min(done.values());
            int allowed = Math.min(100, least + LEAD_PERCENT);
            streams.forEach(stream -> stream.producers.allow((stream.rounds * allowed + 99) / 100));
            commits.allow(allowed);
            // The table is ahead, so that its compaction starts before the kill.
            table.allow(allowed * 5 / 4);
            if (before >= 0 && least / 10 > before / 10) {
                Run.say("percent done: %s", done);
            }
            if (least > before) {
                movedAt = Run.nowMs();
            } else if (Run.nowMs() - movedAt > Run.TIMEOUT_MS) {
                throw new IllegalStateException("the load stands still at " + done);
            }
            before = least;
        }
    }

    private void checkReplicas() throws Exception {
        var whole = List.of(history.topic(), wide.topic());
        var shrinking = List.of(retained.topic(), table.topic, Commits.OFFSETS);
        for (var topic : shrinking) {
            Run.await("all replicas of " + topic.name() + " are in sync",
                    () -> topic.describe().stream().allMatch(it -> it.isr().size() == Run.NODES));
        }
        for (var topic : whole) {
            Run.await("all nodes have as much of " + topic.name(), () -> {
                var sizes = new HashSet<Long>();
                for (int node : Run.NODE_IDS) {
                    sizes.add(topic.sizes(List.of(node)).getSum());
                }
                return sizes.size() == 1;
            });
        }
    }

    /** Waits until retention has deleted what it should, and returns the log start offsets. */
    private long[] awaitRetention() throws Exception {
        var topic = retained.topic();
        Run.await("retention has deleted the old segments",
                () -> topic.sizes(Run.NODE_IDS).getMax() < retentionBytes + SEGMENT_BYTES);
        topic.set("retention.bytes", "-1");
        var sizes = topic.sizes(Run.NODE_IDS);
        if (sizes.getMin() < retentionBytes) {
            Run.problem("deleted", "retention left %d of %d bytes", sizes.getMin(), retentionBytes);
        }
        var starts = topic.offsets(OffsetSpec.earliest());
        Run.say("retained: the logs start at %s", Arrays.toString(starts));
        return starts;
    }
}
