// The client of bench/transactions.sh. It prints one line for each run against each cluster.
// Arguments: RUNS SECONDS, then NAME BOOTSTRAP WARM_UP_SECONDS FLUSH for each cluster. FLUSH is the
// log.flush.interval.messages to set before each load, or "default", or "unchanged".

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Commits {
    static final String TOPIC = "commits";
    static final String FLUSH = "log.flush.interval.messages";
    // One partition for each node, so that a run does not depend on where its coordinator is.
    static final int NODES = 3;
    // Several producers give the JIT compiler more calls in the same time.
    static final int WARM_UP_PRODUCERS = 8;
    static final long SECOND = 1_000_000_000L;
    static final long TIMEOUT = 120 * SECOND;

    record Cluster(String name, String servers, int warmUpSeconds, String flush, AtomicLong committed) {}

    public static void main(String[] arguments) throws Exception {
        int runs = Integer.parseInt(arguments[0]);
        int seconds = Integer.parseInt(arguments[1]);
        var clusters = new ArrayList<Cluster>();
        var byServers = new LinkedHashMap<String, Cluster>();
        for (int at = 2; at < arguments.length; at += 4) {
            int warmUp = Integer.parseInt(arguments[at + 2]);
            var same = byServers.get(arguments[at + 1]);
            var committed = same == null ? new AtomicLong() : same.committed;
            var cluster = new Cluster(arguments[at], arguments[at + 1], warmUp, arguments[at + 3], committed);
            clusters.add(cluster);
            byServers.putIfAbsent(cluster.servers, cluster);
        }
        for (var cluster : byServers.values()) createTopic(cluster);
        for (var cluster : clusters) warmUp(cluster);
        System.out.println("broker\trun\tcommits\tcommits_per_s\tp50_ms\tp99_ms\tflush.messages");
        for (int run = 1; run <= runs; run++) {
            for (var cluster : clusters) measure(cluster, run, seconds);
            Collections.rotate(clusters, 1);
        }
        for (var cluster : byServers.values()) checkRecords(cluster);
    }

    static Admin admin(Cluster cluster) {
        return Admin.create(Map.of("bootstrap.servers", cluster.servers, "default.api.timeout.ms", 180_000));
    }

    static void createTopic(Cluster cluster) throws Exception {
        try (var admin = admin(cluster)) {
            long start = System.nanoTime();
            while (admin.describeCluster().nodes().get().size() < NODES) {
                if (System.nanoTime() - start > TIMEOUT) throw new Exception(cluster.name + " lacks a node");
                Thread.sleep(200);
            }
            admin.createTopics(List.of(new NewTopic(TOPIC, NODES, (short) NODES))).all().get();
        }
    }

    // Returns after every node has applied the setting.
    static void setFlush(Cluster cluster) throws Exception {
        if (cluster.flush.equals("unchanged")) return;
        boolean isDefault = cluster.flush.equals("default");
        var entry = new ConfigEntry(FLUSH, isDefault ? String.valueOf(Long.MAX_VALUE) : cluster.flush);
        var change = new AlterConfigOp(entry, isDefault ? AlterConfigOp.OpType.DELETE : AlterConfigOp.OpType.SET);
        try (var admin = admin(cluster)) {
            var allNodes = new ConfigResource(ConfigResource.Type.BROKER, "");
            admin.incrementalAlterConfigs(Map.of(allNodes, List.of(change))).all().get();
            long start = System.nanoTime();
            for (int id = 1; id <= NODES; id++) {
                var node = new ConfigResource(ConfigResource.Type.BROKER, String.valueOf(id));
                while (!entry.value().equals(setting(admin, node, FLUSH))) {
                    if (System.nanoTime() - start > TIMEOUT) throw new Exception(FLUSH + " did not change");
                    Thread.sleep(100);
                }
            }
        }
    }

    static String setting(Admin admin, ConfigResource resource, String name) throws Exception {
        return admin.describeConfigs(List.of(resource)).all().get().get(resource).get(name).value();
    }

    static void warmUp(Cluster cluster) throws Exception {
        setFlush(cluster);
        var producers = new ArrayList<Callable<List<Long>>>();
        for (int number = 0; number < WARM_UP_PRODUCERS; number++) {
            String id = "warm-up-" + number;
            producers.add(() -> commit(cluster, id, cluster.warmUpSeconds));
        }
        var threads = Executors.newCachedThreadPool();
        try {
            for (var result : threads.invokeAll(producers)) result.get();
        } finally {
            threads.shutdown();
        }
    }

    static void measure(Cluster cluster, int run, int seconds) throws Exception {
        setFlush(cluster);
        // Otherwise the dirty pages of one cluster are written during the next one's run.
        new ProcessBuilder("sync").start().waitFor();
        Thread.sleep(500);
        var times = commit(cluster, "run-" + run, seconds);
        Collections.sort(times);
        double total = times.stream().mapToLong(Long::longValue).sum();
        int count = times.size();
        System.out.printf(Locale.ROOT, "%s\t%d\t%d\t%.1f\t%.2f\t%.2f\t%s%n", cluster.name, run, count,
                count / (total / SECOND), times.get(count / 2) / 1e6, times.get(count * 99 / 100) / 1e6,
                flushMessages(cluster));
    }

    // Returns the nanoseconds from the beginning of each transaction until it was committed.
    static List<Long> commit(Cluster cluster, String id, int seconds) {
        Map<String, Object> settings =
                Map.of("bootstrap.servers", cluster.servers, "transactional.id", id, "linger.ms", 0);
        var times = new ArrayList<Long>();
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            // The first transaction with each node opens a connection, and is not measured.
            for (int partition = 0; partition < NODES; partition++) commitOne(cluster, producer, partition);
            long start = System.nanoTime();
            do {
                times.add(commitOne(cluster, producer, times.size() % NODES));
            } while (System.nanoTime() - start < seconds * SECOND);
        }
        return times;
    }

    static long commitOne(Cluster cluster, KafkaProducer<byte[], byte[]> producer, int partition) {
        long start = System.nanoTime();
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(TOPIC, partition, null, new byte[100]));
        producer.commitTransaction();
        cluster.committed.incrementAndGet();
        return System.nanoTime() - start;
    }

    // The durability that the cluster reports for the records and for the transaction log.
    static String flushMessages(Cluster cluster) throws Exception {
        var values = new ArrayList<String>();
        try (var admin = admin(cluster)) {
            for (String name : List.of(TOPIC, "__transaction_state")) {
                var topic = new ConfigResource(ConfigResource.Type.TOPIC, name);
                values.add(setting(admin, topic, "flush.messages"));
            }
        }
        return String.join(",", values.stream().distinct().toList());
    }

    // A read_committed consumer must get exactly one record for each commit.
    static void checkRecords(Cluster cluster) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", cluster.servers,
                "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        long read = 0;
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(consumer.partitionsFor(TOPIC).stream()
                    .map(it -> new TopicPartition(TOPIC, it.partition())).toList());
            long start = System.nanoTime();
            int count;
            do {
                count = consumer.poll(Duration.ofMillis(500)).count();
                read += count;
            } while ((count > 0 || read < cluster.committed.get()) && System.nanoTime() - start < TIMEOUT);
        }
        if (read != cluster.committed.get()) {
            throw new Exception(cluster.name + ": " + cluster.committed + " commits, but " + read + " records");
        }
    }
}
