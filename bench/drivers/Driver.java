import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.utils.internals.AppInfoParser;

/** Apache Kafka's Java client as a driver of `millrace bench`; README.md has the protocol. */
public final class Driver {
    static final long READY = 0, ACKNOWLEDGED = 1, FAILED = 2, DELIVERED = 3, DONE = 4, ERROR = 5;
    static final int NOISE_BYTES = 1 << 20;
    static final long FLUSH_NS = 100_000_000;

    final Map<String, String> order = new HashMap<>();
    final Map<String, Object> config = new HashMap<>();
    final ByteBuffer event = ByteBuffer.allocate(48);
    DataInputStream input;
    OutputStream output;
    long startNs = Long.MAX_VALUE, flushedNs;
    volatile boolean isAbandoned;

    public static void main(String[] arguments) throws IOException {
        String secret = line(System.in);
        var listener = new ServerSocket(0, 4096, InetAddress.getByName("127.0.0.1"));
        System.out.println(listener.getLocalPort() + " kafka-clients " + AppInfoParser.getVersion());
        new Thread(Driver::endWithRunner).start();
        while (true) {
            Socket socket = listener.accept();
            new Thread(() -> new Driver().serve(socket, secret)).start();
        }
    }

    static void endWithRunner() {
        try {
            System.in.readAllBytes();
        } catch (IOException broken) {
            // As good as its end.
        }
        Runtime.getRuntime().halt(0);
    }

    static String line(InputStream from) throws IOException {
        var bytes = new ByteArrayOutputStream();
        for (int next = from.read(); next >= 0 && next != '\n'; next = from.read()) {
            bytes.write(next);
        }
        return bytes.toString(StandardCharsets.UTF_8);
    }

    void serve(Socket socket, String secret) {
        try (socket) {
            socket.setTcpNoDelay(true);
            input = new DataInputStream(new BufferedInputStream(socket.getInputStream()));
            output = new BufferedOutputStream(socket.getOutputStream(), 64 << 10);
            for (String line = line(input); line.contains("="); line = line(input)) {
                String[] pair = line.split("=", 2);
                if (line.startsWith(".")) order.put(pair[0], pair[1]);
                else config.put(pair[0], pair[1].replace('\0', '\n'));
            }
            if (!secret.equals(order.get(".secret"))) return;
            allowTokenEndpoint(config.get("sasl.oauthbearer.token.endpoint.url"));
            try {
                if (order.containsKey(".assign")) consume();
                else produce();
            } catch (RuntimeException error) {
                tell(error, ERROR);
            }
        } catch (IOException gone) {
            // Nobody is left to tell.
        }
    }

    /** The client only asks endpoints that a system property lists. */
    static synchronized void allowTokenEndpoint(Object url) {
        String name = "org.apache.kafka.sasl.oauthbearer.allowed.urls";
        if (url != null) System.setProperty(name, url + "," + System.getProperty(name, ""));
    }

    synchronized void tell(Exception error, long... words) throws IOException {
        event.clear();
        for (long word : words) event.putLong(word);
        output.write(event.array());
        if (error != null) {
            String text = error + (error.getCause() == null ? "" : ": " + error.getCause());
            output.write((text.replace('\n', ' ') + "\n").getBytes(StandardCharsets.UTF_8));
        }
        if (words[0] == ACKNOWLEDGED || words[0] == DELIVERED) {
            if (words[5] < flushedNs + FLUSH_NS) return;
            flushedNs = words[5];
        }
        output.flush();
    }

    long number(String name) {
        return Long.parseUnsignedLong(order.get(name));
    }

    /** Of several looks at both clocks, the earliest result is the least disturbed. */
    void awaitStart() throws IOException {
        tell(null, READY);
        long wallNs = input.readLong();
        for (int look = 0; look < 16; look++) {
            Instant now = Instant.now();
            long startSeenNs = System.nanoTime() + wallNs - now.getEpochSecond() * 1_000_000_000L;
            startNs = Math.min(startNs, startSeenNs - now.getNano());
        }
        waitUntil(0, 0);
    }

    long nowNs() {
        return System.nanoTime() - startNs;
    }

    /** Returns the time, once it is `dueNs`. */
    long waitUntil(long dueNs, long spinNs) {
        long nowNs;
        while ((nowNs = nowNs()) < dueNs) LockSupport.parkNanos(dueNs - nowNs - spinNs);
        return nowNs;
    }

    /** When the next record is due; below 0 if there is none. */
    long nextDueNs(long endNs) throws IOException {
        try {
            long dueNs = endNs == 0 ? input.readLong() : nowNs();
            return endNs == 0 || dueNs < endNs ? dueNs : -1;
        } catch (EOFException end) {
            return -1;
        }
    }

    final class Ticket implements Callback {
        long sequence, dueNs, handedNs;
        /** Still 0 where the answer is there before `send` returns. */
        volatile long acceptedNs;

        @Override
        public void onCompletion(RecordMetadata metadata, Exception error) {
            long kind = error == null ? ACKNOWLEDGED : FAILED;
            try {
                tell(error, kind, sequence, dueNs, handedNs, Math.max(handedNs, acceptedNs), nowNs());
            } catch (IOException gone) {
                isAbandoned = true;
            }
        }
    }

    void produce() throws IOException {
        String topic = order.get(".topic");
        int size = (int) number(".size");
        long stamp = number(".stamp"), keys = number(".keys"), sequence = 0;
        long spinNs = number(".spin"), endNs = number(".saturate");
        byte[] noise = new byte[NOISE_BYTES + size];
        new Random(stamp).nextBytes(noise);
        var bytes = new ByteArraySerializer();
        try (var producer = new KafkaProducer<>(config, bytes, bytes)) {
            producer.partitionsFor(topic);
            awaitStart();
            for (long dueNs; !isAbandoned && (dueNs = nextDueNs(endNs)) >= 0; sequence++) {
                var ticket = new Ticket();
                ticket.sequence = sequence;
                ticket.dueNs = dueNs;
                ticket.handedNs = waitUntil(dueNs, spinNs);
                int at = (int) (sequence * size % NOISE_BYTES);
                byte[] value = Arrays.copyOfRange(noise, at, at + size);
                ByteBuffer.wrap(value).putLong(stamp | sequence >>> 16).putLong(sequence << 48 | dueNs);
                byte[] key = keys == 0 ? null : ByteBuffer.allocate(8).putLong(sequence % keys).array();
                producer.send(new ProducerRecord<>(topic, key, value), ticket);
                ticket.acceptedNs = nowNs();
            }
            if (isAbandoned) producer.close(Duration.ZERO);
        }
        tell(null, DONE, sequence);
    }

    void consume() throws IOException {
        Map<TopicPartition, Long> starts = new HashMap<>();
        for (String place : order.get(".assign").split(",")) {
            String[] pair = place.split(":");
            var partition = new TopicPartition(order.get(".topic"), Integer.parseInt(pair[0]));
            starts.put(partition, Long.parseLong(pair[1]));
        }
        var bytes = new ByteArrayDeserializer();
        try (var consumer = new KafkaConsumer<>(config, bytes, bytes)) {
            consumer.assign(starts.keySet());
            starts.forEach(consumer::seek);
            consumer.partitionsFor(order.get(".topic"));
            awaitStart();
            while (input.available() == 0) {
                var records = consumer.poll(Duration.ofMillis(100));
                if (records.isEmpty()) tell(null, READY);
                for (var record : records) delivered(record.partition(), record.key(), record.value());
            }
        }
    }

    void delivered(long partition, byte[] key, byte[] value) throws IOException {
        if (value == null || value.length < 16) return;
        var head = ByteBuffer.wrap(value);
        long number = key == null || key.length < 8 ? -1 : ByteBuffer.wrap(key).getLong();
        long place = partition << 32 | value.length;
        tell(null, DELIVERED, place, head.getLong(), head.getLong(), number, nowNs());
    }
}
