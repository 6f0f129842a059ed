import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;

/** Measures a broker's peak throughput, and then offers three times that on 1,000 connections. */
class Overload {
    private static final int CONNECTIONS = 1000;
    private static final int PEAK_CONNECTIONS = 16;
    private static final int PAIRS_PER_TOPIC = 8;

    /** A real producer starts a round this often, if its previous one is acknowledged. */
    private static final int ROUND_MS = 2000;

    /** Java's default request timeout. A client that waits longer has not kept moving. */
    private static final int PAUSE_MAX_MS = 30_000;

    private final List<Producers> producers = new ArrayList<>();
    private final List<Reader> groups = new ArrayList<>();
    private volatile boolean isOver;

    /** With so many partitions, each round goes to one that has never seen its producer. */
    private void startClients(String protocol, List<Integer> sizes) throws Exception {
        var topic = Topic.create(sizes.get(0) + "-bytes", 64, Map.of());
        var started = new Producers(topic, PAIRS_PER_TOPIC, sizes, false, pair -> Map.of(
                "enable.idempotence", pair % 2 == 0,
                "compression.type", pair % 4 < 2 ? "lz4" : "none"));
        var group = new Reader(started, Map.of("group.id", protocol, "group.protocol", protocol));
        producers.add(started);
        groups.add(group);
    }

    void run() throws Exception {
        var light = new Flood("peak", PEAK_CONNECTIONS);
        var heavy = new Flood("flood", CONNECTIONS - 4 * PAIRS_PER_TOPIC);
        startClients("classic", List.of(Producers.ROUND_BYTES, 1_000, 1_000));
        startClients("consumer", Producers.round(10_000));
        var threads = List.of(Run.start(this::pace), Run.start(this::administer));
        Run.await("the groups read", () -> groups.stream().allMatch(it -> it.records > 0));
        light.start(Double.POSITIVE_INFINITY);
        Run.await("the broker is warm", () -> storedBytes(light) > 7_000_000L * Run.PERCENT);
        double peak = measure(light, 20, 3_000_000_000L);
        Run.say("peak: %.0f MB/s; offering %.0f MB/s", peak / 1e6, 3 * peak / 1e6);
        heavy.start(3 * peak);
        double taken = measure(heavy, 65, 11_000_000_000L);
        Run.say("overload: %.0f MB/s, which is %.2f of the peak", taken / 1e6, taken / peak);
        double roundMs = 1000.0 * Producers.ROUND_BYTES * CONNECTIONS / taken;
        if (roundMs > PAUSE_MAX_MS / 2) {
            Run.say("the host is slow: with equal shares, a round takes %.0f s", roundMs / 1000);
        }
        isOver = true;
        Run.join(threads);
        for (int at = 0; at < groups.size(); at++) {
            var group = groups.get(at);
            String name = producers.get(at).topic.name();
            producers.get(at).finish();
            group.finish();
            Run.say("%s: checked %,d records", name, group.records);
            reportWait("the group of " + name, group.longestPauseMs());
        }
        light.check();
        heavy.check();
    }

    /**
     * Returns the stored bytes per second, from now until the flood's last response. A window that
     * ended earlier would flatter a broker that serves the cheap batches first.
     */
    private double measure(Flood flood, int seconds, long bytesMax) throws Exception {
        long before = storedBytes(flood);
        long start = Run.nowMs();
        long end = start + seconds * 10L * Run.PERCENT;
        while (Run.nowMs() < end && storedBytes(flood) - before < bytesMax) {
            Thread.sleep(500);
        }
        flood.stop();
        double took = (Run.nowMs() - start) / 1e3;
        Run.say("%s: lasted %.0f s", flood.topic.name(), took);
        return (storedBytes(flood) - before) / took;
    }

    private long storedBytes(Flood flood) throws Exception {
        long bytes = 0;
        for (var it : producers) {
            bytes += it.topic.sizes(Run.NODE_IDS).getSum();
        }
        return bytes + flood.topic.sizes(Run.NODE_IDS).getSum();
    }

    private void pace() throws InterruptedException {
        for (int round = 1; !isOver; round++) {
            for (var it : producers) {
                it.allow(round);
                Thread.sleep(ROUND_MS / producers.size());
            }
        }
    }

    /** Each turn has a new client, because an operator must be able to connect too. */
    private void administer() throws Exception {
        long longestMs = 0;
        for (int turn = 0; !isOver; turn++, Thread.sleep(3000)) {
            long start = Run.nowMs();
            String name = "scratch-" + turn;
            try (var admin = Admin.create(Run.settings(Map.of()))) {
                admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get();
                admin.listConsumerGroupOffsets("classic").all().get();
                admin.deleteTopics(List.of(name)).all().get();
            }
            longestMs = Math.max(longestMs, Run.nowMs() - start);
        }
        reportWait("an admin client with three requests", longestMs);
    }

    private static void reportWait(String client, long ms) {
        Run.say("%s waited at most %,d ms", client, ms);
        if (ms > PAUSE_MAX_MS) {
            Run.problem("stalled", "%s", client);
        }
    }
}
