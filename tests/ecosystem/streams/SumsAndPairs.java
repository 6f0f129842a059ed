import java.io.FileReader;
import java.io.IOException;
import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers;

/**
 * The Kafka Streams worker of the suite exactly_once and of the soak: BOOTSTRAP STATE_DIR
 * [GROUP_PROTOCOL [PROPERTIES_FILE]].
 *
 * <p>Reads "numbers". Writes each key's running sum in windows of five seconds to "sums", and joins
 * each number with the one that is 101 higher into "pairs". Exits if Streams gives up.
 */
public final class SumsAndPairs {
    private static final long PAIR_DISTANCE = 101;
    /** Partitions are read in any order, so no window may close during a run. */
    private static final Duration GRACE = Duration.ofHours(12);

    public static void main(String[] arguments) throws IOException {
        Properties settings = new Properties();
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, "worker");
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, arguments[0]);
        settings.put(StreamsConfig.STATE_DIR_CONFIG, arguments[1]);
        settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 400);
        // Every start restores all state from the changelogs. It also gets a new transactional ID,
        // so only the timeout ends the transaction of a killed worker.
        settings.put(
                StreamsConfig.DSL_STORE_SUPPLIERS_CLASS_CONFIG,
                BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class);
        settings.put(ProducerConfig.TRANSACTION_TIMEOUT_CONFIG, 5000);
        // Without a cache, every input record gives one update.
        settings.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        if (arguments.length > 2) {
            settings.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, arguments[2]);
        } else {
            // In a classic group, a static member replaces its killed predecessor at once.
            settings.put(ConsumerConfig.GROUP_INSTANCE_ID_CONFIG, "worker");
        }
        settings.put(ConsumerConfig.FETCH_MAX_WAIT_MS_CONFIG, 100);
        if (arguments.length > 3) {
            try (var file = new FileReader(arguments[3])) {
                settings.load(file);
            }
        }

        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> numbers = builder.stream("numbers");
        numbers.groupByKey()
                .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofSeconds(5), GRACE))
                .reduce((sum, number) -> add(sum, Long.parseLong(number)))
                .toStream()
                .map((key, sum) -> KeyValue.pair(key.key() + "@" + key.window().start(), sum))
                .to("sums");
        numbers.selectKey((key, number) -> number)
                .join(
                        numbers.selectKey((key, number) -> add(number, -PAIR_DISTANCE)),
                        (low, high) -> low + "+" + high,
                        JoinWindows.ofTimeDifferenceAndGrace(Duration.ofMinutes(1), GRACE))
                .to("pairs");

        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setStateListener((state, before) -> {
            if (state == KafkaStreams.State.ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        streams.start();
    }

    private static String add(String number, long other) {
        return Long.toString(Long.parseLong(number) + other);
    }
}
