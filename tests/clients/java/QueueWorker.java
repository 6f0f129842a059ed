import java.io.FileOutputStream;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A share consumer of the suite `queue_kills`. Arguments: bootstrap servers, journal, worker number.
 *
 * <p>It appends lines of EVENT WORKER JOB TIME to the journal. On Linux, System.nanoTime is the same
 * clock in all processes.
 */
public final class QueueWorker {
    static final int MAX_POLL_RECORDS = 500;

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", arguments[0],
                "group.id", "workers",
                "share.acknowledgement.mode", "explicit",
                "max.poll.records", MAX_POLL_RECORDS);
        var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        var journal = new FileOutputStream(arguments[1], true);
        String line = "%s " + arguments[2] + " %s %d\n";
        consumer.subscribe(List.of("jobs"));
        // A record may wait in the client, but has arrived after the last poll that left nothing.
        long drainedNs = System.nanoTime();
        while (true) {
            long polledNs = System.nanoTime();
            var records = consumer.poll(Duration.ofMillis(200));
            for (var record : records) journal.write(line.formatted("got", record.value(), drainedNs).getBytes());
            if (records.count() < MAX_POLL_RECORDS) drainedNs = polledNs;
            if (records.isEmpty()) continue;
            // The work, during which the locks are held.
            Thread.sleep(100);
            for (var record : records) {
                consumer.acknowledge(record, verdict(record));
                journal.write(line.formatted(verdict(record), record.value(), System.nanoTime()).getBytes());
            }
            var confirmed = new HashSet<Integer>();
            consumer.commitSync(Duration.ofSeconds(10)).forEach((partition, error) -> {
                if (error.isEmpty()) confirmed.add(partition.partition());
            });
            for (var record : records) {
                if (!confirmed.contains(record.partition()) || verdict(record) == AcknowledgeType.RELEASE) continue;
                journal.write(line.formatted("confirmed", record.value(), System.nanoTime()).getBytes());
            }
        }
    }

    /** Of 50 jobs, one is rejected, one always fails, and one fails at its first attempt. */
    static AcknowledgeType verdict(ConsumerRecord<String, String> record) {
        return switch (Integer.parseInt(record.value()) % 50) {
            case 0 -> AcknowledgeType.REJECT;
            case 1 -> AcknowledgeType.RELEASE;
            case 2 -> record.deliveryCount().get() == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
            default -> AcknowledgeType.ACCEPT;
        };
    }
}
