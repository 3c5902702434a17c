import java.io.FileWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.UUID;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An application that creates an idempotent producer for each message: Leaker BROKERS TOPIC RESULTS. It appends the
 * partition, offset and value of each acknowledged record to RESULTS, and exits when RESULTS.stop exists.
 */
class Leaker {
    public static void main(String[] args) throws Exception {
        var out = new FileWriter(args[2], true);
        for (int i = 0; i < 8; i++) {
            new Thread(() -> {
                try {
                    while (!Files.exists(Path.of(args[2] + ".stop"))) {
                        out.write(send(args[0], args[1]));
                        out.flush();
                        Thread.sleep(50);
                    }
                } catch (Exception e) {
                    e.printStackTrace();
                    System.exit(1);
                }
            }).start();
        }
    }

    static String send(String brokers, String topic) throws Exception {
        String id = UUID.randomUUID().toString();
        var mail = new ProducerRecord<>(topic, id, id);
        mail.headers().add("ce_source", "/shop/invoice-mailer".getBytes()).add("ce_id", id.getBytes());
        Map<String, Object> config = Map.of("bootstrap.servers", brokers, "enable.idempotence", true);
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            var stored = producer.send(mail).get();
            return stored.partition() + " " + stored.offset() + " " + id + "\n";
        }
    }
}
