import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An application that creates a producer for each record, for up to two minutes.
 * Usage: Leak BROKER TOPIC [USER], with the password in $PASSWORD.
 */
class Leak {
    public static void main(String[] args) throws Exception {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", args[0]));
        if (args.length > 2) {
            config.putAll(Map.of("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "SCRAM-SHA-512", "sasl.jaas.config",
                    "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"" + args[2] + "\" password=\"" + System.getenv("PASSWORD") + "\";"));
        }
        long end = System.currentTimeMillis() + 120_000;
        for (int i = 0; i < 4; i++) {
            new Thread(() -> {
                while (System.currentTimeMillis() < end) {
                    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
                        producer.send(new ProducerRecord<>(args[1], "one record"));
                    }
                }
            }).start();
        }
    }
}
