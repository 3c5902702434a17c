import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.PartitionInfo;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Holds producers that have read the metadata and then sit idle. Each line of the standard input adds that many. At its
 * end, all of them write to every partition. The arguments are a broker's address, a topic and its number of partitions.
 * See replace.go.
 */
class IdleProducers {
    public static void main(String[] args) throws Exception {
        String address = args[0], topic = args[1];
        int partitions = Integer.parseInt(args[2]);
        List<KafkaProducer<String, String>> producers = new ArrayList<>();
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = commands.readLine(); line != null; line = commands.readLine()) {
            for (int i = Integer.parseInt(line); i > 0; i--) {
                producers.add(connect(address, topic));
            }
            System.out.println("idle producers: " + producers.size() + ".");
        }
        List<List<Future<RecordMetadata>>> results = new ArrayList<>();
        for (KafkaProducer<String, String> producer : producers) {
            List<Future<RecordMetadata>> sent = new ArrayList<>();
            for (int n = 0; n < 50 * partitions; n++) {
                sent.add(producer.send(new ProducerRecord<>(topic, n % partitions, null, "x".repeat(4000))));
            }
            results.add(sent);
        }
        long failed = results.stream().filter(sent -> !succeeds(sent)).count();
        System.out.println("result: " + failed + " of " + producers.size() + " producers failed");
        Runtime.getRuntime().halt(0); // A stranded producer cannot be closed.
    }

    /** Returns a producer that has written to the broker at the address, and knows the others. */
    static KafkaProducer<String, String> connect(String address, String topic) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", address, "delivery.timeout.ms", 60_000);
        KafkaProducer<String, String> producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        PartitionInfo local = producer.partitionsFor(topic).stream()
                .filter(p -> p.leader() != null && address.endsWith(":" + p.leader().port())).findFirst().orElseThrow();
        producer.send(new ProducerRecord<>(topic, local.partition(), null, "first")).get();
        return producer;
    }

    static boolean succeeds(List<Future<RecordMetadata>> sent) {
        try {
            for (Future<RecordMetadata> result : sent) {
                result.get();
            }
            return true;
        } catch (ExecutionException | InterruptedException e) {
            System.out.println("a producer failed: " + e.getMessage());
            return false;
        }
    }
}
