import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Copies a topic in transactions with the Java client. clients.go describes the arguments. */
class Copier {
    public static void main(String[] args) {
        String topic = args[1], copy = topic + "-copy";
        Path stop = Path.of(args[2] + ".stop");
        Map<String, Object> reading =
                Map.of("bootstrap.servers", args[0], "group.id", copy, "enable.auto.commit", false, "auto.offset.reset", "earliest", "max.poll.records", 5000);
        try (var consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
                var producer = new KafkaProducer<>(Map.of("bootstrap.servers", args[0], "transactional.id", copy), new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            consumer.subscribe(List.of(topic));
            while (!Files.exists(stop) || !atEnd(consumer)) {
                ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(200));
                if (records.isEmpty()) {
                    continue;
                }
                producer.beginTransaction();
                try {
                    records.forEach(r -> producer.send(new ProducerRecord<>(copy, r.partition(), null, r.value())));
                    producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                    producer.commitTransaction();
                } catch (TimeoutException e) {
                    throw e; // no takeover should last a minute
                } catch (KafkaException e) {
                    System.out.println("aborts: " + e);
                    producer.abortTransaction(); // throws if the error was fatal
                    records.partitions().forEach(p -> consumer.seek(p, records.records(p).get(0).offset()));
                }
            }
        } catch (KafkaException e) {
            e.printStackTrace(); // The launcher of Java 17 fails on an exception without a stack trace, and hides it.
            System.exit(1);
        }
    }

    static boolean atEnd(KafkaConsumer<String, String> consumer) {
        var own = consumer.assignment();
        return !own.isEmpty() && consumer.endOffsets(own).entrySet().stream().allMatch(end -> consumer.position(end.getKey()) >= end.getValue());
    }
}
