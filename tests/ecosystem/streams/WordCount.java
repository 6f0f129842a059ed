import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.TimeWindows;

/**
 * Kafka Streams: BOOTSTRAP STATE_DIR GUARANTEE GROUP_PROTOCOL.
 *
 * <p>Counts the words of "lines" by minute into "counts", and joins each with its colour in the table
 * "colours" into "painted".
 */
public final class WordCount {
    public static void main(String[] words) {
        Properties settings = new Properties();
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, "word-count");
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, words[0]);
        settings.put(StreamsConfig.STATE_DIR_CONFIG, words[1]);
        settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, words[2]);
        settings.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, words[3]);
        settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 500);
        settings.put(ConsumerConfig.AUTO_OFFSET_RESET_CONFIG, "earliest");

        StreamsBuilder builder = new StreamsBuilder();
        KTable<String, String> colours = builder.table("colours");
        KStream<String, String> lines = builder.stream("lines");
        KStream<String, String> eachWord = lines
                .flatMapValues(line -> List.of(line.split(" ")))
                .selectKey((key, word) -> word)
                .repartition();
        // Two partitions of lines are read in any order: a minute stays open for late ones.
        TimeWindows minutes =
                TimeWindows.ofSizeAndGrace(Duration.ofMinutes(1), Duration.ofHours(1));
        eachWord.groupByKey()
                .windowedBy(minutes)
                .count()
                .toStream()
                .map((word, count) -> KeyValue.pair(
                        word.key() + "@" + word.window().start(), count.toString()))
                .to("counts");
        eachWord.join(colours, (word, colour) -> colour + " " + word).to("painted");

        // Its threads keep the program running.
        new KafkaStreams(builder.build(), settings).start();
    }
}
