import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The client of queue.sh. An instance has the clients of one broker. Its consumers stay in their
 * group between runs, so no run includes a join. A record counts once its acceptance is confirmed.
 */
public final class Queue {
    static final int CONSUMERS = 16, PARTITIONS = 4;
    static final String NAME = "queue";
    static final List<String> VARIANTS = List.of("millrace", "kafka-flush", "kafka-default");
    static final List<String> FIGURES =
            List.of("records_per_s", "broker_cpu_us_per_record", "client_cpu_us_per_record", "rss_mib", "rss_growth_mib");

    final ProcessHandle broker;
    final Admin admin;
    final KafkaProducer<byte[], byte[]> producer;
    final Semaphore confirmed = new Semaphore(0);
    volatile CountDownLatch gate = new CountDownLatch(1);

    /** Arguments: OUT RUNS RECORDS SIZE PREHEAT, then address and PID of Millrace and of Kafka. */
    public static void main(String[] arguments) throws Exception {
        Locale.setDefault(Locale.ROOT);
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        int runs = Integer.parseInt(arguments[1]), records = Integer.parseInt(arguments[2]);
        byte[] value = new byte[Integer.parseInt(arguments[3])];
        Queue millrace = new Queue(arguments[5], arguments[6]), kafka = new Queue(arguments[7], arguments[8]);
        long warmNs = System.nanoTime() + Long.parseLong(arguments[4]) * 1_000_000_000;
        millrace.run(records, value);
        do kafka.run(records, value);
        while (System.nanoTime() < warmNs);
        millrace.run(records, value);

        var results = new HashMap<String, List<double[]>>();
        System.out.println("broker\t" + String.join("\t", FIGURES));
        for (int turn = 0; turn < runs * 3; turn++) {
            String variant = VARIANTS.get((turn + turn / 3) % 3);
            long flush = variant.equals("kafka-flush") ? 1 : Long.MAX_VALUE;
            kafka.set(ConfigResource.Type.TOPIC, "__share_group_state", "flush.messages", "" + flush);
            double[] figures = (variant.equals("millrace") ? millrace : kafka).run(records, value);
            results.computeIfAbsent(variant, it -> new ArrayList<>()).add(figures);
            System.out.print(row(variant, figures));
        }
        summarize(results, Path.of(arguments[0]));
        System.exit(0);
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        System.exit(1);
    }

    Queue(String address, String pid) throws Exception {
        broker = ProcessHandle.of(Long.parseLong(pid)).orElseThrow();
        admin = Admin.create(Map.of("bootstrap.servers", address));
        admin.createTopics(List.of(new NewTopic(NAME, PARTITIONS, (short) 1))).all().get();
        set(ConfigResource.Type.GROUP, NAME, "share.auto.offset.reset", "earliest");
        var bytes = new ByteArraySerializer();
        producer = new KafkaProducer<>(Map.of("bootstrap.servers", address), bytes, bytes);
        for (int number = 0; number < CONSUMERS; number++) new Thread(() -> consume(address)).start();
    }

    void set(ConfigResource.Type type, String owner, String name, String value) throws Exception {
        var change = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(type, owner), List.of(change))).all().get();
    }

    void consume(String address) {
        var bytes = new ByteArrayDeserializer();
        var consumer = new KafkaShareConsumer<>(Map.of("bootstrap.servers", address, "group.id", NAME), bytes, bytes);
        consumer.setAcknowledgementCommitCallback((offsets, error) -> {
            if (error != null) fail(error);
            offsets.values().forEach(it -> confirmed.release(it.size()));
        });
        consumer.subscribe(List.of(NAME));
        try {
            while (true) {
                gate.await();
                consumer.poll(Duration.ofMillis(50));
            }
        } catch (InterruptedException error) {
            fail(error);
        }
    }

    /** Writes a backlog, lets the consumers accept it, and returns the FIGURES. */
    double[] run(int records, byte[] value) throws Exception {
        for (int number = 0; number < records; number++) {
            producer.send(new ProducerRecord<>(NAME, number % PARTITIONS, null, value));
        }
        producer.flush();
        new ProcessBuilder("sync").start().waitFor();
        Thread.sleep(300);
        double rssMib = rssMib(), brokerUs = cpuUs(broker), clientUs = cpuUs(ProcessHandle.current());
        long startNs = System.nanoTime();
        gate.countDown();
        // The last acknowledgements travel with fetches that wait for more, so they are not timed.
        int timed = records / 10 * 9;
        await(timed);
        double[] figures = {
            timed * 1e9 / (System.nanoTime() - startNs), (cpuUs(broker) - brokerUs) / timed,
            (cpuUs(ProcessHandle.current()) - clientUs) / timed, rssMib(), rssMib() - rssMib,
        };
        await(records - timed);
        gate = new CountDownLatch(1);
        Thread.sleep(100);
        if (confirmed.availablePermits() > 0) throw new IllegalStateException("records were accepted twice");
        return figures;
    }

    void await(int records) throws InterruptedException {
        if (!confirmed.tryAcquire(records, 2, TimeUnit.MINUTES)) throw new IllegalStateException("records are missing");
    }

    static double cpuUs(ProcessHandle process) {
        return process.info().totalCpuDuration().orElseThrow().toNanos() / 1e3;
    }

    double rssMib() throws Exception {
        String status = Files.readString(Path.of("/proc/" + broker.pid() + "/status"));
        return Double.parseDouble(status.split("VmRSS:")[1].split("kB")[0]) / 1024;
    }

    static String row(String name, double... values) {
        for (double value : values) name += (value < 100 ? "\t%.2f" : "\t%.0f").formatted(value);
        return name + "\n";
    }

    /** The median, the lowest and the highest value. */
    static double[] spread(List<double[]> runs, int figure) {
        double[] all = runs.stream().mapToDouble(it -> it[figure]).sorted().toArray();
        return new double[] {(all[(all.length - 1) / 2] + all[all.length / 2]) / 2, all[0], all[all.length - 1]};
    }

    static void summarize(Map<String, List<double[]>> results, Path out) throws Exception {
        String medians = "figure\tbroker\tmedian\tlowest\thighest\n", ratios = "figure\treference\tratio\n";
        for (int figure = 0; figure < FIGURES.size(); figure++) {
            double ours = spread(results.get("millrace"), figure)[0];
            for (String variant : VARIANTS) {
                String name = FIGURES.get(figure) + "\t" + variant;
                double[] spread = spread(results.get(variant), figure);
                medians += row(name, spread);
                if (variant.startsWith("kafka") && !name.contains("growth")) ratios += row(name, ours / spread[0]);
            }
        }
        Files.writeString(out.resolve("medians.tsv"), medians);
        Files.writeString(out.resolve("ratios.tsv"), ratios);
    }
}
