import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Measures the Java client's throughput under a quota. See main.go. */
class Rate {
    static final int VALUE_BYTES = 10_000;
    static final AtomicLong records = new AtomicLong();

    public static void main(String[] args) throws Exception {
        Thread load = new Thread(args[0].equals("produce") ? () -> produce(args[1], args[2]) : () -> consume(args[1], args[2]));
        load.setDaemon(true);
        load.start();
        Thread.sleep(15_000);
        long before = records.get();
        Thread.sleep(30_000);
        System.out.printf(java.util.Locale.ROOT, "%.2f%n", (records.get() - before) * VALUE_BYTES / 1e6 / 30);
    }

    static void produce(String broker, String name) {
        var producer = new KafkaProducer<>(
                Map.of("bootstrap.servers", broker, "client.id", name, "batch.size", 500_000), new ByteArraySerializer(), new ByteArraySerializer());
        byte[] value = new byte[VALUE_BYTES];
        while (true) {
            producer.send(new ProducerRecord<>(name, value), (answer, error) -> records.addAndGet(error == null ? 1 : 0));
        }
    }

    static void consume(String broker, String name) {
        var consumer = new KafkaConsumer<>(
                Map.of("bootstrap.servers", broker, "client.id", name, "auto.offset.reset", "earliest"), new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(List.of(new org.apache.kafka.common.TopicPartition(name, 0)));
        while (true) {
            records.addAndGet(consumer.poll(Duration.ofSeconds(1)).count());
        }
    }
}
