import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.zip.CRC32C;
import java.util.zip.GZIPOutputStream;
import org.apache.kafka.clients.admin.OffsetSpec;

/**
 * Plain sockets that send prepared batches with acks=all. A real client needs more CPU than the
 * broker, so it cannot overload a broker on its own host. A batch's timestamp has its connection
 * and its number, so nothing is compressed twice. No batch is retried.
 */
class Flood {
    private static final int IN_FLIGHT = 4;
    private static final int CONNECTIONS_MAX = 1000;
    private static final long EPOCH_MS = System.currentTimeMillis() - 86_400_000;

    /** Positions in a batch. */
    private static final int LENGTH_AT = 8, CRC_AT = 17, CHECKED_AT = 21, TIME_AT = 27;
    private static final int COUNT_AT = 57, RECORDS_AT = 61;

    /** The records of a batch. */
    private record Payload(boolean isGzip, int count, ByteBuffer bytes) {
        /** Values of 16,000 bytes, of which half are random and half are zeros. */
        static Payload of(boolean isGzip, int count) throws IOException {
            var all = new ByteArrayOutputStream();
            try (var out = isGzip ? new GZIPOutputStream(all) : all) {
                for (int index = 0; index < count; index++) {
                    var record = new ByteArrayOutputStream();
                    record.write(varints(0, 0, index, -1, 16_000));
                    record.write(Run.NOISE, index * 8_000, 8_000);
                    record.write(new byte[8_000]);
                    record.write(0);
                    out.write(varints(record.size()));
                    record.writeTo(out);
                }
            }
            var bytes = ByteBuffer.allocateDirect(all.size()).put(all.toByteArray());
            return new Payload(isGzip, count, bytes.flip());
        }
    }

    final Topic topic;

    /** Each connection takes these in turn, so the mix is the same at any load. */
    private final List<Payload> payloads = List.of(
            Payload.of(true, 92), Payload.of(false, 1),
            Payload.of(false, 30), Payload.of(true, 2));

    private final List<Thread> threads = new ArrayList<>();
    private final int[] acknowledged;
    private volatile boolean isOver;

    Flood(String name, int connections) throws Exception {
        topic = Topic.create(name, 16, Map.of());
        acknowledged = new int[connections];
    }

    /** Offers this rate. A connection that is behind its schedule sends without pauses. */
    void start(double bytesPerSecond) throws IOException {
        double meanBytes = payloads.stream().mapToInt(it -> it.bytes.limit()).average().orElse(0);
        double intervalMs = 1000 * meanBytes * acknowledged.length / bytesPerSecond;
        long start = Run.nowMs();
        while (threads.size() < acknowledged.length) {
            int id = threads.size();
            var socket = connect();
            threads.add(Run.start(() -> {
                try (socket) {
                    produce(socket, id, start + intervalMs * id / acknowledged.length, intervalMs);
                } catch (IOException error) {
                    Run.problem("closed", "connection %d of %s: %s", id, topic.name(), error);
                }
            }));
        }
    }

    /** Waits for the responses to all that was sent. */
    void stop() throws Exception {
        isOver = true;
        Run.join(threads);
    }

    private void produce(SocketChannel socket, int id, double startMs, double intervalMs)
            throws IOException, InterruptedException {
        var response = ByteBuffer.allocate(256);
        for (int sent = 0, answered = 0; !isOver || answered < sent; ) {
            if (!isOver && sent - answered < IN_FLIGHT) {
                Thread.sleep(Math.max(0, (long) (startMs + sent * intervalMs) - Run.nowMs()));
                if (!isOver) {
                    sendBatch(socket, id, sent++);
                }
                continue;
            }
            short error = receive(socket, response, 0).getShort();
            if (error != 0) {
                Run.problem("refused", "batch %d of connection %d: error %d", answered, id, error);
            } else if (acknowledged[id] == answered) {
                acknowledged[id]++;
            }
            answered++;
        }
    }

    /** Produce, version 7. */
    private void sendBatch(SocketChannel socket, int id, int number) throws IOException {
        var payload = payloads.get((id + number) % payloads.size());
        int size = RECORDS_AT + payload.bytes.limit();
        long time = EPOCH_MS + (long) number * CONNECTIONS_MAX + id;
        var head = request(0, 7).putShort((short) -1).putShort((short) -1).putInt(30_000);
        int start = putPartition(head, id % topic.partitions()).putInt(size).position();
        head.putLong(0).putInt(size - LENGTH_AT - 4).putInt(-1).put((byte) 2).putInt(0);
        head.putShort((short) (payload.isGzip ? 1 : 0)).putInt(payload.count - 1);
        head.putLong(time).putLong(time).putLong(-1).putShort((short) -1).putInt(-1);
        head.putInt(payload.count);
        var crc = new CRC32C();
        crc.update(head.slice(start + CHECKED_AT, RECORDS_AT - CHECKED_AT));
        crc.update(payload.bytes.duplicate());
        send(socket, head.putInt(start + CRC_AT, (int) crc.getValue()), payload.bytes.duplicate());
    }

    /** Reads all batches back with Fetch, version 4, and checks the accounts. */
    void check() throws Exception {
        var ledger = new Ledger(topic, new long[topic.partitions()]);
        var ends = topic.offsets(OffsetSpec.latest());
        var response = ByteBuffer.allocateDirect(9 << 20);
        try (var socket = connect()) {
            for (int partition = 0; partition < ends.length; partition++) {
                while (ledger.nextOffset(partition) < ends[partition]) {
                    var head = request(1, 4).putInt(-1).putInt(500).putInt(1).putInt(8 << 20);
                    putPartition(head.put((byte) 0), partition);
                    head.putLong(ledger.nextOffset(partition)).putInt(8 << 20);
                    send(socket, head, ByteBuffer.allocate(0));
                    short error = receive(socket, response, 4).getShort();
                    if (error != 0) {
                        throw new IOException("a fetch has failed with error " + error);
                    }
                    // Two offsets and two lengths come before the batches.
                    enter(ledger, partition, response.position(response.position() + 24).slice());
                }
            }
        }
        for (int id = 0; id < acknowledged.length; id++) {
            ledger.expect(id % topic.partitions(), id, acknowledged[id]);
        }
        Run.say("%s: checked %,d batches", topic.name(), Arrays.stream(acknowledged).sum());
    }

    private void enter(Ledger ledger, int partition, ByteBuffer rest) {
        while (rest.limit() >= RECORDS_AT) {
            int size = LENGTH_AT + 4 + rest.getInt(LENGTH_AT);
            if (size > rest.limit()) {
                return;
            }
            var crc = new CRC32C();
            crc.update(rest.slice(CHECKED_AT, size - CHECKED_AT));
            long offset = rest.getLong(0);
            if ((int) crc.getValue() != rest.getInt(CRC_AT)) {
                Run.problem("changed", "offset %d of %s", offset, topic.partition(partition));
            }
            int stamp = (int) (rest.getLong(TIME_AT) - EPOCH_MS);
            int id = stamp % CONNECTIONS_MAX;
            ledger.enter(partition, offset, rest.getInt(COUNT_AT), id, stamp / CONNECTIONS_MAX);
            rest = rest.position(size).slice();
        }
    }

    /** The send buffer is that of Java's producer. Larger ones exhaust the host's TCP memory. */
    private static SocketChannel connect() throws IOException {
        var address = Run.BOOTSTRAP.split(":");
        var socket = SocketChannel.open().setOption(StandardSocketOptions.TCP_NODELAY, true);
        socket.setOption(StandardSocketOptions.SO_SNDBUF, 128 << 10);
        socket.connect(new InetSocketAddress(address[0], Integer.parseInt(address[1])));
        return socket;
    }

    private static ByteBuffer request(int api, int version) {
        var head = ByteBuffer.allocate(256).putInt(0).putShort((short) api);
        return head.putShort((short) version).putInt(0).putShort((short) -1);
    }

    private ByteBuffer putPartition(ByteBuffer head, int partition) {
        head.putInt(1).putShort((short) topic.name().length()).put(topic.name().getBytes());
        return head.putInt(1).putInt(partition);
    }

    private static void send(SocketChannel socket, ByteBuffer head, ByteBuffer tail)
            throws IOException {
        head.putInt(0, head.position() - 4 + tail.limit()).flip();
        while (head.hasRemaining() || tail.hasRemaining()) {
            socket.write(new ByteBuffer[] {head, tail});
        }
    }

    /** Reads a response, and moves to the error code of its only partition. */
    private ByteBuffer receive(SocketChannel socket, ByteBuffer buffer, int bytesBeforeTopics)
            throws IOException {
        fill(socket, buffer, fill(socket, buffer, 4).getInt());
        return buffer.position(18 + bytesBeforeTopics + topic.name().length());
    }

    private static ByteBuffer fill(SocketChannel socket, ByteBuffer buffer, int bytes)
            throws IOException {
        for (buffer.clear().limit(bytes); buffer.hasRemaining(); ) {
            if (socket.read(buffer) < 0) {
                throw new EOFException();
            }
        }
        return buffer.flip();
    }

    private static byte[] varints(int... values) {
        var out = new ByteArrayOutputStream();
        for (int value : values) {
            int rest = value << 1 ^ value >> 31;
            for (; rest >= 0x80; rest >>= 7) {
                out.write(rest | 0x80);
            }
            out.write(rest);
        }
        return out.toByteArray();
    }
}
