import java.time.Duration;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Reads four partitions of the topic "large" over TLS, and counts lost connections: ADDRESS CA RECORDS. */
public final class Reconnects {
    public static void main(String[] arguments) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", arguments[0], "security.protocol", "SSL", "auto.offset.reset", "earliest",
                "ssl.truststore.type", "PEM", "ssl.truststore.location", arguments[1]);
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(IntStream.range(0, 4).mapToObj(it -> new TopicPartition("large", it)).toList());
            for (int left = Integer.parseInt(arguments[2]); left > 0; ) {
                left -= consumer.poll(Duration.ofSeconds(1)).count();
            }
            consumer.metrics().forEach((name, metric) -> {
                if (name.name().equals("connection-close-total")) {
                    System.out.printf("%.0f connections closed%n", (Double) metric.metricValue());
                }
            });
        }
    }
}
