import java.io.PrintStream;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.function.IntFunction;
import java.util.stream.Collectors;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.ProducerRecord;

/**
 * The producers of a topic, in pairs with equal settings: Java's has an even ID, and librdkafka's
 * the next. In each round, a producer sends a record of each of `sizes` to its next partition.
 *
 * <p>A value has the producer's ID and the record's number in its partition, and is random up to
 * its size. With compression, half as many zeros follow. So at least its size is stored.
 */
class Producers {
    static final int ROUND_BYTES = 600_000 * Run.PERCENT / 100;

    /** Further pairs have two Java producers, because even an idle librdkafka uses CPU. */
    private static final int LIBRDKAFKA_MAX = 18;

    final Topic topic;
    private final int count;
    private final List<Integer> sizes;
    private final boolean mayRetry;
    private final Allowance rounds = new Allowance();
    private final List<Thread> threads = new ArrayList<>();
    private final PrintStream librdkafka;

    Producers(
            Topic topic,
            int pairs,
            List<Integer> sizes,
            boolean mayRetry,
            IntFunction<Map<String, ?>> settingsOfPair)
            throws Exception {
        this.topic = topic;
        this.count = 2 * pairs;
        this.sizes = sizes;
        this.mayRetry = mayRetry;
        var arguments = new ArrayList<>(List.of(sizes.toString()));
        for (int pair = 0; pair < pairs; pair++) {
            int id = 2 * pair;
            var settings = settingsOfPair.apply(pair);
            threads.add(Run.start(() -> produce(id, settings)));
            if (pair >= LIBRDKAFKA_MAX) {
                threads.add(Run.start(() -> produce(id + 1, settings)));
                continue;
            }
            var words = settings.entrySet().stream().map(Object::toString);
            arguments.add(words.collect(Collectors.joining(" ")));
        }
        var process = Run.python("producers.py", topic, arguments);
        librdkafka = new PrintStream(process.getOutputStream(), true);
        threads.add(Run.start(() -> follow(process)));
    }

    /** The sizes of a round that nearly fills librdkafka's batch. */
    static List<Integer> round(int recordBytes) {
        return Collections.nCopies(Math.max(8, ROUND_BYTES / recordBytes), recordBytes);
    }

    /** The least bytes that one round of all producers stores. */
    long bytesPerRound() {
        return count * sizes.stream().mapToLong(size -> size).sum();
    }

    long recordsPerRound() {
        return (long) count * sizes.size();
    }

    void allow(int wantedRounds) {
        if (wantedRounds > rounds.count()) {
            rounds.raiseTo(wantedRounds);
            librdkafka.println(wantedRounds);
        }
    }

    /** Waits until each record of the allowed rounds is acknowledged, or is a problem. */
    void finish() throws InterruptedException {
        rounds.close();
        librdkafka.close();
        Run.join(threads);
    }

    void check(Ledger ledger) {
        for (int id = 0; id < count; id++) {
            var sent = new int[topic.partitions()];
            for (int round = 0; round < rounds.count(); round++) {
                sent[(id + round) % sent.length] += sizes.size();
            }
            for (int partition = 0; partition < sent.length; partition++) {
                ledger.expect(partition, id, sent[partition]);
            }
        }
    }

    private void follow(Process process) throws InterruptedException {
        process.inputReader().lines().map(line -> line.split(" ", 2)).forEach(words -> {
            if (!mayRetry || words[0].equals("failed")) {
                Run.problem(words[0], "librdkafka in %s: %s", topic.name(), words[1]);
            }
        });
        if (process.waitFor() != 0) {
            throw new IllegalStateException("the librdkafka producers have failed");
        }
    }

    private void produce(int id, Map<String, ?> settings) throws InterruptedException {
        boolean isPlain = settings.get("compression.type").equals("none");
        Callback report = (at, error) -> {
            if (error != null) {
                Run.problem("failed", "Java in %s: %s", topic.name(), error);
            }
        };
        try (var producer = Run.producer(settings)) {
            for (int round = 0, noise = 0; rounds.admits(round); round++) {
                int partition = (id + round) % topic.partitions();
                int number = round / topic.partitions() * sizes.size();
                for (int size : sizes) {
                    noise = noise + size > Run.NOISE.length ? 0 : noise;
                    var value = ByteBuffer.allocate(isPlain ? size : size + size / 2).putInt(id);
                    value.putInt(Run.PLANTS_FAULTS ? planted(id, number) : number);
                    var bytes = value.put(Run.NOISE, noise, size - 8).array();
                    var name = topic.name();
                    producer.send(new ProducerRecord<>(name, partition, null, bytes), report);
                    noise += size;
                    number++;
                }
                if (!mayRetry) {
                    // An ever longer backlog would time out with any broker.
                    producer.flush();
                }
            }
            producer.flush();
            producer.metrics().forEach((name, metric) -> {
                boolean isRetries = name.name().equals("record-retry-total");
                if (isRetries && !mayRetry && (double) metric.metricValue() > 0) {
                    Run.problem("retried", "Java's producer %d in %s", id, topic.name());
                }
            });
        }
    }

    /** Producer 0 sends its first record again instead of its second. Producer 2 swaps the two. */
    static int planted(int id, int number) {
        return id > 2 || number > 1 ? number : id == 0 ? 0 : 1 - number;
    }
}
