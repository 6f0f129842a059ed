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
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import java.util.function.ToDoubleFunction;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Apache Kafka's Java client as a driver of `millrace bench`; README.md has the protocol. */
public final class Driver {
    static final long READY = 0, ACKNOWLEDGED = 1, FAILED = 2, DELIVERED = 3, DONE = 4, ERROR = 5;
    static final long SETTINGS = 6, REQUESTS = 7;
    static final long FLUSH_NS = 100_000_000, WORK_CREDIT_NS = 1_000_000, PRODUCER_OFFSET = 7_919;
    static final String STAMP_HEADER = "stamp";
    static final List<String> REPORTED = List.of("acks", "linger.ms", "batch.size", "compression.type",
            "enable.idempotence", "max.in.flight.requests.per.connection");

    /** The records of the current load, and whether its producers are to stop. */
    static volatile byte[][] values, skewedKeys, headers;
    static volatile boolean isStopped;

    final Map<String, String> order = new HashMap<>();
    final Map<String, Object> config = new HashMap<>();
    final ByteBuffer event = ByteBuffer.allocate(48);
    DataInputStream input;
    OutputStream output;
    long startNs = Long.MAX_VALUE, flushedNs, freeNs;
    volatile boolean isAbandoned;

    public static void main(String[] arguments) throws IOException {
        String secret = line(System.in);
        var listener = new ServerSocket(0, 4096, InetAddress.getByName("127.0.0.1"));
        var build = new Properties();
        build.load(KafkaProducer.class.getResourceAsStream("/kafka/kafka-version.properties"));
        System.out.println(listener.getLocalPort() + " kafka-clients " + build.getProperty("version"));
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
                if (order.containsKey(".records")) loadRecords();
                else if (order.containsKey(".stop")) stop();
                else if (order.containsKey(".assign")) consume();
                else produce();
            } catch (RuntimeException error) {
                tell(error, ERROR);
            }
        } catch (IOException gone) {
            // Nobody is left to tell.
        }
    }

    void loadRecords() throws IOException {
        values = list();
        skewedKeys = list();
        headers = list();
        isStopped = false;
        tell(null, READY);
    }

    byte[][] list() throws IOException {
        byte[][] items = new byte[(int) input.readLong()][];
        for (int at = 0; at < items.length; at++) items[at] = input.readNBytes((int) input.readLong());
        return items;
    }

    void stop() throws IOException {
        isStopped = true;
        tell(null, READY);
    }

    /** Reports the settings as the client has resolved them. */
    void tellSettings() throws IOException {
        var all = new HashMap<>(config);
        all.put("key.serializer", ByteArraySerializer.class);
        all.put("value.serializer", ByteArraySerializer.class);
        var resolved = new ProducerConfig(all).values();
        for (String name : REPORTED) {
            tell(null, SETTINGS);
            output.write((name + "=" + resolved.get(name) + "\n").getBytes(StandardCharsets.UTF_8));
        }
    }

    /** The client has averages, but no counts, of its Produce requests and batches. */
    void tellRequests(Iterable<? extends Metric> metrics) throws IOException {
        Map<String, Double> all = new HashMap<>();
        for (Metric metric : metrics) {
            if (metric.metricValue() instanceof Double value) all.put(metric.metricName().name(), value);
        }
        ToDoubleFunction<String> of = name -> all.getOrDefault(name, 0.0);
        double records = of.applyAsDouble("record-send-total");
        double requests = records / of.applyAsDouble("records-per-request-avg");
        double batches = of.applyAsDouble("byte-total") / of.applyAsDouble("batch-size-avg");
        double throttledMs = requests * of.applyAsDouble("produce-throttle-time-avg");
        tell(null, REQUESTS, Math.round(requests), Math.round(batches), Math.round(records),
                Math.round(throttledMs), Math.round(of.applyAsDouble("produce-throttle-time-max")));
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

    /** Returns the time, once it is `dueNs` or the load is stopped. */
    long waitUntil(long dueNs, long spinNs) {
        long nowNs;
        while ((nowNs = nowNs()) < dueNs && !isStopped) {
            LockSupport.parkNanos(Math.min(dueNs - nowNs - spinNs, FLUSH_NS));
        }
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
        long spinNs = number(".spin"), endNs = number(".saturate"), sequence = 0;
        long stamp = number(".stamp"), keys = number(".keys");
        boolean hasStampHeader = order.containsKey(".stamp-header");
        var bytes = new ByteArraySerializer();
        config.put("metrics.sample.window.ms", Duration.ofDays(7).toMillis());
        try (var producer = new KafkaProducer<>(config, bytes, bytes)) {
            producer.partitionsFor(topic);
            tellSettings();
            tell(null, READY);
            awaitStart();
            for (long dueNs; !isAbandoned && (dueNs = nextDueNs(endNs)) >= 0; sequence++) {
                var ticket = new Ticket();
                ticket.sequence = sequence;
                ticket.dueNs = dueNs;
                ticket.handedNs = waitUntil(dueNs, spinNs);
                if (isStopped) break;
                producer.send(record(topic, stamp, keys, hasStampHeader, ticket), ticket);
                ticket.acceptedNs = nowNs();
            }
            if (isAbandoned) producer.close(Duration.ZERO);
            else producer.flush();
            tellRequests(producer.metrics().values());
        }
        tell(null, DONE, sequence);
        // Closing a socket with an unread schedule would reset it, and could discard the last events.
        input.transferTo(OutputStream.nullOutputStream());
    }

    static ProducerRecord<byte[], byte[]> record(
            String topic, long stamp, long keys, boolean hasStampHeader, Ticket ticket) {
        long sequence = ticket.sequence, place = sequence + (stamp >>> 20 & 0xfff) * PRODUCER_OFFSET;
        byte[] value = values[(int) (place % values.length)], key = null;
        if (skewedKeys.length > 0) key = skewedKeys[(int) (place % skewedKeys.length)];
        else if (keys > 0) key = ByteBuffer.allocate(8).putLong(sequence % keys).array();
        byte[] stamped = hasStampHeader ? new byte[16] : value.clone();
        ByteBuffer.wrap(stamped).putLong(stamp | sequence >>> 16).putLong(sequence << 48 | ticket.dueNs);
        var record = new ProducerRecord<>(topic, key, hasStampHeader ? value : stamped);
        for (int at = 0; at < headers.length; at += 2) {
            record.headers().add(new String(headers[at], StandardCharsets.UTF_8), headers[at + 1]);
        }
        if (hasStampHeader) record.headers().add(STAMP_HEADER, stamped);
        return record;
    }

    void consume() throws IOException {
        String topic = order.get(".topic"), join = order.get(".join");
        Map<TopicPartition, Long> starts = new HashMap<>();
        for (String place : order.get(".assign").split(",")) {
            String[] pair = place.split(":");
            starts.put(new TopicPartition(topic, Integer.parseInt(pair[0])), Long.parseLong(pair[1]));
        }
        var bytes = new ByteArrayDeserializer();
        try (var consumer = new KafkaConsumer<>(config, bytes, bytes)) {
            if (join == null) {
                consumer.assign(starts.keySet());
                starts.forEach(consumer::seek);
            } else {
                consumer.subscribe(List.of(topic));
            }
            consumer.partitionsFor(topic);
            tell(null, READY);
            List<ConsumerRecord<byte[], byte[]>> early = new ArrayList<>();
            while ("first".equals(join) && input.available() == 0 && !isStopped) {
                consumer.poll(Duration.ofMillis(20)).forEach(early::add);
            }
            awaitStart();
            deliver(early);
            while (input.available() == 0) {
                var records = consumer.poll(Duration.ofMillis(100));
                if (records.isEmpty()) tell(null, READY);
                deliver(records);
            }
            // The consumer commits its last records when it closes, so they must be reported.
            output.flush();
        }
    }

    void deliver(Iterable<ConsumerRecord<byte[], byte[]>> records) throws IOException {
        long workNs = number(".work");
        boolean hasStampHeader = order.containsKey(".stamp-header");
        for (var record : records) {
            var header = hasStampHeader ? record.headers().lastHeader(STAMP_HEADER) : null;
            byte[] key = record.key(), value = record.value();
            byte[] stamp = header == null ? value : header.value();
            if (value == null || stamp == null || stamp.length < 16) continue;
            if (workNs > 0 && input.available() == 0) {
                while (nowNs() < freeNs) LockSupport.parkNanos(freeNs - nowNs());
                freeNs = Math.max(freeNs, nowNs() - WORK_CREDIT_NS) + workNs;
            }
            var head = ByteBuffer.wrap(stamp);
            long number = key == null || key.length < 8 ? -1 : ByteBuffer.wrap(key).getLong();
            long place = (long) record.partition() << 32 | value.length;
            tell(null, DELIVERED, place, head.getLong(), head.getLong(), number, nowNs());
        }
    }
}
