import java.io.FileReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The Java clients of the `chaos` program: an idempotent producer, and a group of two members for
 * each group protocol. Arguments: BOOTSTRAP TOPIC PARTITIONS PACE_MS POLL_MS [PROPERTIES_FILE].
 *
 * <p>Prints `acknowledged` and `read` with partition, offset and value, and `committed` with
 * partition, offset and group. When the input closes, the producer ends and prints `flushed`. Any
 * other line is a failure.
 */
public class Chaos {
    static final Properties FROM_FILE = new Properties();

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.out.println("failed: " + error);
        });
        String bootstrap = arguments[0];
        String topic = arguments[1];
        long pollMs = Long.parseLong(arguments[4]);
        if (arguments.length > 5) {
            try (var file = new FileReader(arguments[5])) {
                FROM_FILE.load(file);
            }
        }
        for (String protocol : List.of("classic", "classic", "consumer", "consumer")) {
            new Thread(() -> consume(bootstrap, topic, protocol, pollMs)).start();
        }
        var stop = new AtomicBoolean();
        int partitions = Integer.parseInt(arguments[2]);
        long paceMs = Long.parseLong(arguments[3]);
        new Thread(() -> produce(bootstrap, topic, partitions, paceMs, stop)).start();
        System.in.readAllBytes();
        stop.set(true);
    }

    static Properties settings(String bootstrap) {
        var settings = new Properties();
        settings.putAll(FROM_FILE);
        settings.put("bootstrap.servers", bootstrap);
        settings.put("reconnect.backoff.max.ms", "200");
        settings.put("retry.backoff.max.ms", "200");
        return settings;
    }

    static void produce(
            String bootstrap, String topic, int partitions, long paceMs, AtomicBoolean stop) {
        var settings = settings(bootstrap);
        settings.put("enable.idempotence", "true");
        // With more, this client sends new batches to a new leader while older ones still wait at
        // the old leader. Their retries are then older than the five batches that a broker
        // remembers, and are acknowledged without the offsets that the checker compares.
        settings.put("max.in.flight.requests.per.connection", "1");
        settings.put("delivery.timeout.ms", "3600000");
        settings.put("max.block.ms", "3600000");
        var text = new StringSerializer();
        try (var producer = new KafkaProducer<>(settings, text, text)) {
            for (long number = 0; !stop.get(); number++) {
                String value = "java:" + number;
                for (int partition = 0; partition < partitions; partition++) {
                    var record = new ProducerRecord<String, String>(topic, partition, null, value);
                    producer.send(record, (at, error) -> {
                        if (error == null) {
                            print("acknowledged", at.partition(), at.offset(), value);
                        } else {
                            System.out.println("failed to send " + value + ": " + error);
                        }
                    });
                }
                Thread.sleep(paceMs);
            }
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
        System.out.println("flushed");
    }

    static void consume(String bootstrap, String topic, String protocol, long pollMs) {
        String group = "java-" + protocol;
        var settings = settings(bootstrap);
        settings.put("group.id", group);
        settings.put("group.protocol", protocol);
        settings.put("enable.auto.commit", "false");
        settings.put("auto.offset.reset", "earliest");
        settings.put("max.poll.records", "100000");
        settings.put("fetch.min.bytes", "10000");
        settings.put("fetch.max.wait.ms", Long.toString(pollMs));
        if (protocol.equals("classic")) {
            settings.put("heartbeat.interval.ms", "500");
        }
        var text = new StringDeserializer();
        var consumer = new KafkaConsumer<>(settings, text, text);
        consumer.subscribe(List.of(topic));
        while (true) {
            long end = System.nanoTime() + 2 * pollMs * 1_000_000;
            while (System.nanoTime() < end) {
                for (var record : consumer.poll(Duration.ofMillis(pollMs))) {
                    print("read", record.partition(), record.offset(), record.value());
                }
            }
            commit(consumer, group);
        }
    }

    /** Commits the positions. After a rebalance or a timeout, the next turn commits again. */
    static void commit(KafkaConsumer<String, String> consumer, String group) {
        try {
            Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
            for (var partition : consumer.assignment()) {
                // A partition that is revoked before it has a position never gets one, and only a
                // poll removes it from the assignment. Without a limit, this would wait a minute.
                long position = consumer.position(partition, Duration.ofSeconds(1));
                offsets.put(partition, new OffsetAndMetadata(position));
            }
            consumer.commitSync(offsets);
            offsets.forEach((at, next) -> print("committed", at.partition(), next.offset(), group));
        } catch (CommitFailedException | RebalanceInProgressException | RetriableException error) {
            return;
        }
    }

    static void print(String kind, int partition, long offset, String text) {
        System.out.println(kind + " " + partition + " " + offset + " " + text);
    }
}
