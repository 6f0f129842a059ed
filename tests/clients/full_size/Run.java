import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.ExecutionException;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.ByteBufferDeserializer;

/**
 * The clients of the `full_size` program, which passes its arguments as system properties.
 *
 * <p>The line `kill NODE` asks that program to kill and restart a node, and a line on the input
 * says that it has. `problem KIND: TEXT` is a failed check, after which the run goes on.
 */
public class Run {
    static final String BOOTSTRAP = System.getProperty("bootstrap");
    static final int NODES = BOOTSTRAP.split(",").length;
    static final List<Integer> NODE_IDS = IntStream.rangeClosed(1, NODES).boxed().toList();
    static final int PERCENT = Integer.getInteger("percent");
    static final boolean PLANTS_FAULTS = Boolean.getBoolean("plant");
    static final Admin ADMIN = Admin.create(settings(Map.of()));

    /** How long anything may stand still. The host may be busy with other work. */
    static final int TIMEOUT_MS = 300_000;

    /** Random bytes for values. They are longer than any batch, so no codec finds a repetition. */
    static final byte[] NOISE = new byte[4 << 20];

    private static final Map<String, Integer> PROBLEMS = new ConcurrentSkipListMap<>();

    interface Work {
        void run() throws Exception;
    }

    public static void main(String[] arguments) {
        new Random(0).nextBytes(NOISE);
        start(() -> {
            switch (System.getProperty("run")) {
                case "Overload" -> new Overload().run();
                case "Backlog", "BacklogBasic" -> new Backlog().run();
                default -> new FullSize().run();
            }
            exit(0);
        });
    }

    /** Starts a thread whose failure ends the run. */
    static Thread start(Work work) {
        var thread = new Thread(() -> {
            try {
                work.run();
            } catch (Throwable error) {
                error.printStackTrace();
                exit(1);
            }
        });
        thread.start();
        return thread;
    }

    /** Starts a script of this folder. Its first arguments are BOOTSTRAP TOPIC PARTITIONS. */
    static Process python(String script, Topic topic, List<String> arguments) throws IOException {
        var command = new ArrayList<>(List.of(
                System.getProperty("python"), System.getProperty("sources") + "/" + script,
                BOOTSTRAP, topic.name(), "" + topic.partitions()));
        command.addAll(arguments);
        return new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start();
    }

    private static synchronized void exit(int code) {
        say("problems of each kind: %s", PROBLEMS);
        ProcessHandle.current().children().forEach(child -> {
            child.destroyForcibly();
            child.onExit().join();
        });
        Runtime.getRuntime().halt(code);
    }

    static void join(List<Thread> threads) throws InterruptedException {
        for (var thread : threads) {
            thread.join();
        }
    }

    static void say(String format, Object... values) {
        System.out.println(format.formatted(values));
    }

    /** Counts a problem, and prints the first three of each kind. */
    static void problem(String kind, String format, Object... values) {
        if (PROBLEMS.merge(kind, 1, Integer::sum) <= 3) {
            say("problem %s: %s", kind, format.formatted(values));
        }
    }

    static long nowMs() {
        return System.nanoTime() / 1_000_000;
    }

    static void await(String what, Callable<Boolean> condition) throws Exception {
        for (long start = nowMs(); !condition.call(); Thread.sleep(500)) {
            if (nowMs() - start > 2 * TIMEOUT_MS) {
                throw new IllegalStateException("timed out waiting until " + what);
            }
        }
    }

    /** Repeats an admin request while a node is down, or has not heard of a new topic. */
    static <T> T retry(Supplier<KafkaFuture<T>> request) throws Exception {
        for (long start = nowMs(); ; Thread.sleep(500)) {
            try {
                return request.get().get();
            } catch (ExecutionException error) {
                boolean isLate = nowMs() - start > TIMEOUT_MS;
                if (isLate || !(error.getCause() instanceof RetriableException)) {
                    throw error;
                }
            }
        }
    }

    static Map<String, Object> settings(Map<String, ?> own) {
        var settings = new HashMap<String, Object>(own);
        settings.put("bootstrap.servers", BOOTSTRAP);
        // Registering hundreds of clients with JMX takes long.
        settings.put("metric.reporters", "");
        return settings;
    }

    static KafkaProducer<byte[], byte[]> producer(Map<String, ?> own) {
        var settings = settings(own);
        settings.put("max.block.ms", TIMEOUT_MS);
        return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    static KafkaConsumer<ByteBuffer, ByteBuffer> consumer(Map<String, ?> own) {
        var settings = settings(own);
        settings.put("enable.auto.commit", false);
        settings.put("auto.offset.reset", "earliest");
        settings.put("default.api.timeout.ms", TIMEOUT_MS);
        settings.put("receive.buffer.bytes", -1);
        var bytes = new ByteBufferDeserializer();
        return new KafkaConsumer<>(settings, bytes, bytes);
    }
}
