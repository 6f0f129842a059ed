import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.UnsupportedCallbackException;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerTokenCallback;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Tries each login of a file with Kafka's Java client. ../README.md has the format. */
public final class Secure {
    static final TopicPartition PARTITION = new TopicPartition("logins", 0);

    public static void main(String[] arguments) throws Exception {
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            String[] fields = line.split("\t", -1);
            try {
                System.out.println(fields[0] + "\tread " + roundTrip(fields[0], config(fields)));
            } catch (Exception error) {
                System.out.println(fields[0] + "\t" + error.toString().replace('\n', ' '));
            }
        }
    }

    static Map<String, Object> config(String[] fields) {
        String identity = fields[4], mechanism = fields[5], secret = fields[6];
        Map<String, Object> config = new HashMap<>(Map.of(
                "bootstrap.servers", fields[1], "security.protocol", fields[2],
                "ssl.truststore.type", "PEM", "ssl.truststore.location", fields[3]));
        if (fields[0].contains("TLS 1.2")) config.put("ssl.enabled.protocols", "TLSv1.2");
        if (!identity.isEmpty()) {
            config.putAll(Map.of("ssl.keystore.type", "PEM", "ssl.keystore.location", identity));
        }
        if (mechanism.isEmpty()) return config;
        String module = mechanism.equals("PLAIN") ? "plain.Plain" : "scram.Scram";
        if (mechanism.equals("OAUTHBEARER")) {
            module = "oauthbearer.OAuthBearer";
            config.put("sasl.login.callback.handler.class", GivenToken.class);
        }
        config.put("sasl.mechanism", mechanism);
        config.put("sasl.jaas.config", "org.apache.kafka.common.security." + module
                + "LoginModule required username=\"alice\" password=\"" + secret + "\";");
        return config;
    }

    static String roundTrip(String name, Map<String, Object> config) throws Exception {
        long offset;
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            var record = new ProducerRecord<String, String>(PARTITION.topic(), name);
            offset = producer.send(record).get().offset();
            double closed = metric(producer, "connection-close-total");
            int renewals = name.contains("re-authentication") ? 2 : 0;
            for (int sent = 0; metric(producer, "successful-reauthentication-total") < renewals; sent++) {
                Thread.sleep(50);
                producer.send(record).get();
                if (sent > 1200 || metric(producer, "connection-close-total") > closed) {
                    throw new IllegalStateException("the session was not renewed");
                }
            }
        }
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(PARTITION));
            consumer.seek(PARTITION, offset);
            return consumer.poll(Duration.ofMinutes(1)).iterator().next().value();
        }
    }

    static double metric(KafkaProducer<?, ?> producer, String name) {
        var found = producer.metrics().values().stream().filter(it -> it.metricName().name().equals(name));
        return (double) found.findFirst().orElseThrow().metricValue();
    }

    record Token(String value, Set<String> scope, long lifetimeMs, String principalName, Long startTimeMs)
            implements OAuthBearerToken {}

    /** Sends the password as the token without checking it, so that the broker has to. */
    public static final class GivenToken implements AuthenticateCallbackHandler {
        private String token;

        @Override
        public void configure(Map<String, ?> config, String mechanism, List<AppConfigurationEntry> jaas) {
            token = (String) jaas.get(0).getOptions().get("password");
        }

        @Override
        public void handle(Callback[] callbacks) throws UnsupportedCallbackException {
            for (Callback callback : callbacks) {
                if (!(callback instanceof OAuthBearerTokenCallback asked)) {
                    throw new UnsupportedCallbackException(callback);
                }
                long now = System.currentTimeMillis();
                asked.token(new Token(token, Set.of(), now + 3_600_000, "alice", now));
            }
        }

        @Override
        public void close() {}
    }
}
