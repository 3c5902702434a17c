import java.io.PrintWriter;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Produces numbered records with the Java client, which is idempotent by default. See clients.go. */
class Producer {
    public static void main(String[] args) throws Exception {
        String topic = args[1], results = args[3];
        int partitions = Integer.parseInt(args[2]);
        Path stop = Path.of(results + ".stop");
        try (PrintWriter out = new PrintWriter(results, StandardCharsets.UTF_8);
                KafkaProducer<String, String> producer =
                        new KafkaProducer<>(Map.of("bootstrap.servers", args[0]), new StringSerializer(), new StringSerializer())) {
            for (long n = 0; !Files.exists(stop); n++) {
                for (int p = 0; p < partitions; p++) {
                    long number = n;
                    int partition = p;
                    producer.send(new ProducerRecord<>(topic, partition, null, Long.toString(number)), (answer, error) -> out.println(
                            partition + "\t" + number + "\t" + (error != null ? "refused " + error : answer.offset()) + "\t" + System.currentTimeMillis()));
                }
                Thread.sleep(20);
            }
            producer.flush();
        }
    }
}
