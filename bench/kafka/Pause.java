import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.RecordTooLargeException;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Measures the pause of writes in a cut-over, for mirror.sh. Arguments: OLD NEW TOPIC.
 *
 * <p>Writes a record to each partition of OLD, again and again, and prints "writing" once it is
 * warm. When the fence refuses a record, it starts a producer for NEW. Then it prints the longest
 * time in ms between a partition's last acknowledgement from OLD and its first from NEW, and the
 * number of acknowledged records. Both producers have the default settings.
 */
public final class Pause {
    private static final int WARM_UP_ROUNDS = 20;
    private static final long ROUND_PAUSE_MS = 100;
    private static final AtomicLong ACKNOWLEDGED = new AtomicLong();

    public static void main(String[] arguments) throws Exception {
        String topic = arguments[2];
        long[] last;
        try (var old = producer(arguments[0])) {
            last = new long[old.partitionsFor(topic).size()];
            for (int round = 1; writeToAll(old, topic, last); round++) {
                if (round == WARM_UP_ROUNDS) {
                    System.out.println("writing");
                }
                Thread.sleep(ROUND_PAUSE_MS);
            }
        }
        long[] first = new long[last.length];
        try (var moved = producer(arguments[1])) {
            if (!writeToAll(moved, topic, first)) {
                throw new IllegalStateException("the new cluster is fenced too");
            }
        }
        long longest = 0;
        for (int partition = 0; partition < last.length; partition++) {
            longest = Math.max(longest, first[partition] - last[partition]);
        }
        System.out.println(longest / 1_000_000 + " " + ACKNOWLEDGED);
    }

    private static KafkaProducer<byte[], byte[]> producer(String bootstrap) {
        var bytes = new ByteArraySerializer();
        return new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap), bytes, bytes);
    }

    /** Notes the time of each partition's acknowledgement. Returns false if one is fenced. */
    private static boolean writeToAll(
            KafkaProducer<byte[], byte[]> producer, String topic, long[] times) {
        var results = new CompletableFuture<?>[times.length];
        Arrays.setAll(results, partition -> {
            var result = new CompletableFuture<Boolean>();
            var record = new ProducerRecord<byte[], byte[]>(topic, partition, null, new byte[100]);
            producer.send(record, (stored, error) -> {
                if (error == null) {
                    times[partition] = System.nanoTime();
                    ACKNOWLEDGED.incrementAndGet();
                    result.complete(true);
                } else if (error instanceof RecordTooLargeException) {
                    result.complete(false);
                } else {
                    result.completeExceptionally(error);
                }
            });
            return result;
        });
        CompletableFuture.allOf(results).join();
        return Arrays.stream(results).allMatch(result -> result.join().equals(true));
    }
}
