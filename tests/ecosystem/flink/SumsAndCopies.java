import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.util.Arrays;
import java.util.Comparator;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * The Flink worker of the suite exactly_once: BOOTSTRAP CHECKPOINT_DIR.
 *
 * <p>Resumes from the last checkpoint and reads "numbers". Writes each key's running sum to "sums",
 * and each record to "copies". The two sinks find their open transactions in different ways: one
 * probes transactional IDs, and the other lists them. Exits if the job fails.
 */
public final class SumsAndCopies {
    private static final long KEYS = 12;

    public static void main(String[] arguments) throws Exception {
        String bootstrap = arguments[0];
        File checkpoints = new File(arguments[1]);
        Configuration settings = new Configuration();
        settings.setString("execution.checkpointing.dir", "file://" + checkpoints);
        settings.setString(
                "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        settings.setString("restart-strategy.type", "none");
        settings.setString("rest.bind-address", "127.0.0.1");
        lastCheckpoint(checkpoints).ifPresent(
                last -> settings.setString("execution.state-recovery.path", "file://" + last));
        StreamExecutionEnvironment job = StreamExecutionEnvironment.getExecutionEnvironment(settings);
        job.setParallelism(1);
        job.enableCheckpointing(500);

        KafkaSource<String> source = KafkaSource.<String>builder()
                .setBootstrapServers(bootstrap)
                .setTopics("numbers")
                .setGroupId("worker")
                .setStartingOffsets(OffsetsInitializer.earliest())
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();
        DataStream<Tuple2<String, Long>> numbers = job
                .fromSource(source, WatermarkStrategy.noWatermarks(), "numbers")
                .uid("numbers")
                .map(text -> Tuple2.of("k" + Long.parseLong(text) % KEYS, Long.parseLong(text)))
                .returns(Types.TUPLE(Types.STRING, Types.LONG));
        numbers.keyBy(number -> number.f0)
                .sum(1)
                .uid("sum")
                .sinkTo(sink(bootstrap, "sums", TransactionNamingStrategy.INCREMENTING))
                .uid("sums");
        numbers.sinkTo(sink(bootstrap, "copies", TransactionNamingStrategy.POOLING)).uid("copies");
        try {
            job.execute("worker");
        } catch (Exception failure) {
            failure.printStackTrace();
        }
        Runtime.getRuntime().halt(1);
    }

    private static KafkaSink<Tuple2<String, Long>> sink(
            String bootstrap, String topic, TransactionNamingStrategy naming) {
        return KafkaSink.<Tuple2<String, Long>>builder()
                .setBootstrapServers(bootstrap)
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix(topic)
                .setTransactionNamingStrategy(naming)
                // A transaction of a checkpoint must stay open until the next worker commits it.
                .setProperty("transaction.timeout.ms", "900000")
                .setRecordSerializer(KafkaRecordSerializationSchema.<Tuple2<String, Long>>builder()
                        .setTopic(topic)
                        .setKeySerializationSchema(new Field(0))
                        .setValueSerializationSchema(new Field(1))
                        .build())
                .build();
    }

    /** One field as text. Flink cannot find the types of a lambda. */
    private static final class Field implements SerializationSchema<Tuple2<String, Long>> {
        private final int index;

        Field(int index) {
            this.index = index;
        }

        @Override
        public byte[] serialize(Tuple2<String, Long> record) {
            return record.getField(index).toString().getBytes(UTF_8);
        }
    }

    /** Checkpoints are in JOB_ID/chk-NUMBER, and their numbers continue from job to job. */
    private static Optional<File> lastCheckpoint(File checkpoints) {
        return children(checkpoints)
                .flatMap(SumsAndCopies::children)
                .filter(folder -> new File(folder, "_metadata").exists())
                .max(Comparator.comparingLong(
                        folder -> Long.parseLong(folder.getName().substring("chk-".length()))));
    }

    private static Stream<File> children(File folder) {
        return Stream.ofNullable(folder.listFiles()).flatMap(Arrays::stream);
    }
}
