import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Producers with default settings whose queues are always full. Java's have the even IDs, and
 * librdkafka's the odd ones. Each sends to all partitions in turn, with the values of Producers.
 *
 * <p>The records would not fit on the disk, so they are deleted after a consumer has seen them.
 */
class Backlog {
    private static final int PRODUCERS = 16;
    private static final int PARTITIONS = 12;
    private static final int RECORD_BYTES = 50_000;
    private static final long UNREAD_BYTES_MAX = 3_000_000_000L;

    /** A record, by its index among all records of its producer. */
    private record Expired(int producer, int index) {}

    private final Topic topic;
    private final int[] sent = new int[PRODUCERS];
    private final Queue<Expired> expired = new ConcurrentLinkedQueue<>();
    private volatile boolean isOver;

    Backlog() throws Exception {
        topic = Topic.create("backlog", PARTITIONS, Map.of("segment.bytes", "" + (64 << 20)));
    }

    void run() throws Exception {
        var largeFetches = Map.of("max.partition.fetch.bytes", 8 << 20);
        var reader = new Reader(topic, this::check, largeFetches, new long[PARTITIONS]);
        var arguments = List.of("" + PRODUCERS, "" + RECORD_BYTES);
        var librdkafka = Run.python("backlog.py", topic, arguments);
        var threads = new ArrayList<>(List.of(Run.start(() -> follow(librdkafka))));
        for (int pair = 0; pair < PRODUCERS / 2; pair++) {
            int id = 2 * pair;
            threads.add(Run.start(() -> produce(id)));
        }
        Run.await("the first record is read", () -> reader.records > 0);
        long start = Run.nowMs();
        while (threads.stream().anyMatch(Thread::isAlive)) {
            Thread.sleep(1000);
            if (Run.nowMs() - start >= Long.getLong("seconds") * 10 * Run.PERCENT) {
                isOver = true;
                librdkafka.getOutputStream().close();
            }
            deleteRead(reader);
        }
        double seconds = (Run.nowMs() - start) / 1e3;
        reader.finish();
        Run.say("checked %,d records, stored at %.0f MB/s for %.0f s; %d expired",
                reader.records, reader.records * RECORD_BYTES / seconds / 1e6, seconds,
                expired.size());
        Run.say("records of each producer: %s", Arrays.toString(sent));
    }

    private void deleteRead(Reader reader) throws Exception {
        var read = new HashMap<TopicPartition, RecordsToDelete>();
        for (var it : topic.all()) {
            read.put(it, RecordsToDelete.beforeOffset(reader.position(it.partition())));
        }
        Run.retry(() -> Run.ADMIN.deleteRecords(read).all());
        long unread = Arrays.stream(topic.offsets(OffsetSpec.latest())).sum() - reader.records;
        if (unread * RECORD_BYTES > UNREAD_BYTES_MAX) {
            throw new IllegalStateException("the consumer lags so far that the disks may fill");
        }
    }

    private void check(Ledger ledger) {
        for (var it : expired) {
            ledger.excuse(it.index % PARTITIONS, it.producer, it.index / PARTITIONS);
        }
        for (int id = 0; id < PRODUCERS; id++) {
            for (int partition = 0; partition < PARTITIONS; partition++) {
                ledger.expect(partition, id, (sent[id] - partition + PARTITIONS - 1) / PARTITIONS);
            }
            int producer = id;
            if (expired.stream().filter(it -> it.producer == producer).count() == sent[id]) {
                Run.problem("stalled", "producer %d got no acknowledgement", id);
            }
        }
    }

    private void follow(Process process) throws InterruptedException {
        process.inputReader().lines().map(line -> line.split(" ", 3)).forEach(words -> {
            int id = Integer.parseInt(words[1]);
            switch (words[0]) {
                case "sent" -> sent[id] = Integer.parseInt(words[2]);
                case "expired" -> expired.add(new Expired(id, Integer.parseInt(words[2])));
                default -> Run.problem(words[0], "librdkafka's producer %d: %s", id, words[2]);
            }
        });
        if (process.waitFor() != 0) {
            throw new IllegalStateException("the librdkafka producers have failed");
        }
    }

    private void produce(int id) {
        var bytes = new ByteArraySerializer();
        try (var producer = new KafkaProducer<>(Run.settings(Map.of()), bytes, bytes)) {
            var value = Arrays.copyOf(Run.NOISE, RECORD_BYTES);
            while (!isOver) {
                int index = sent[id]++;
                int number = index / PARTITIONS;
                number = Run.PLANTS_FAULTS ? Producers.planted(id, number) : number;
                ByteBuffer.wrap(value).putInt(id).putInt(number);
                producer.send(
                        new ProducerRecord<>(topic.name(), index % PARTITIONS, null, value),
                        (at, error) -> noteDelivery(id, index, error));
            }
            producer.flush();
            producer.metrics().forEach((name, metric) -> {
                boolean isCloses = name.name().equals("connection-close-total");
                if (isCloses && (double) metric.metricValue() > 0) {
                    Run.problem("closed", "Java's producer %d", id);
                }
            });
        }
    }

    private void noteDelivery(int id, int index, Exception error) {
        if (error instanceof TimeoutException) {
            expired.add(new Expired(id, index));
        } else if (error != null) {
            Run.problem("failed", "Java's producer %d: %s", id, error);
        }
    }
}
