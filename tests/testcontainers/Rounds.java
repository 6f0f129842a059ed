import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Java's part of packaging/check-testcontainers. The module's four kinds of start take turns. */
public final class Rounds {
    @SuppressWarnings("deprecation")
    public static void main(String[] arguments) throws Exception {
        var apache = image("IMAGE", "apache/kafka");
        var confluent = image("IMAGE", "confluentinc/cp-kafka");
        var recent = image("KRAFT_IMAGE", "confluentinc/cp-kafka");
        for (int round = 1; round <= Integer.parseInt(System.getenv("ROUNDS")); round++) {
            switch (round % 4) {
                case 1 -> run(new KafkaContainer(apache), it -> it.getBootstrapServers());
                case 2 -> run(new ConfluentKafkaContainer(confluent), it -> it.getBootstrapServers());
                case 3 -> run(new org.testcontainers.containers.KafkaContainer(confluent), it -> it.getBootstrapServers());
                default -> run(new org.testcontainers.containers.KafkaContainer(recent).withKraft(), it -> it.getBootstrapServers());
            }
            System.out.println("round " + round + " passed");
        }
    }

    static DockerImageName image(String variable, String replaced) {
        return DockerImageName.parse(System.getenv(variable)).asCompatibleSubstituteFor(replaced);
    }

    static <C extends GenericContainer<?>> void run(C container, Function<C, String> address) throws Exception {
        try (container) {
            container.start();
            String servers = address.apply(container);
            try (var admin = Admin.create(Map.of("bootstrap.servers", servers))) {
                admin.createTopics(List.of(new NewTopic("orders", 1, (short) 1))).all().get();
            }
            write(servers);
            read(servers);
        }
    }

    static void write(String servers) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "transactional.id", "shop");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>("orders", "aborted")).get();
            producer.abortTransaction();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>("orders", "committed"));
            producer.commitTransaction();
        }
    }

    static void read(String servers) {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", "billing",
                "auto.offset.reset", "earliest", "isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            // A poll also returns after it has skipped aborted records.
            for (int poll = 0; poll < 120; poll++) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    if (!record.value().equals("committed")) throw new AssertionError(record);
                    consumer.commitSync();
                    return;
                }
            }
            throw new AssertionError("no record came");
        }
    }
}
