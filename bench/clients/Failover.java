import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Runs default Java clients. failover_clients.go describes the arguments and the output. */
record Failover(String brokers, String topic, int partitions) {
    private static final Duration SEND_INTERVAL = Duration.ofMillis(100);
    private static final Duration NEW_CLIENT_INTERVAL = Duration.ofSeconds(1);
    private static final Duration NEW_CLIENT_LIFE = Duration.ofSeconds(5);
    private static final byte[] VALUE = new byte[100];

    private KafkaProducer<byte[], byte[]> newProducer() {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers);
        return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    private void write(KafkaProducer<byte[], byte[]> producer, String role, Consumer<Exception> onError) {
        for (int partition = 0; partition < partitions; partition++) {
            producer.send(new ProducerRecord<>(topic, partition, null, VALUE), (metadata, error) -> {
                if (error != null) {
                    onError.accept(error);
                } else {
                    System.out.println(role + " " + metadata.partition());
                }
            });
        }
    }

    private void writeOnce() {
        var producer = newProducer();
        write(producer, "new", System.err::println); // The close fails the records that still wait.
        producer.close(NEW_CLIENT_LIFE);
    }

    private void produce() {
        var producer = newProducer();
        while (true) {
            write(producer, "producer", Failover::fail);
            LockSupport.parkNanos(SEND_INTERVAL.toNanos());
        }
    }

    private void consume(String role, String group) {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "group.id", group);
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) {
            for (var partition : consumer.poll(Duration.ofSeconds(1)).partitions()) {
                System.out.println(role + " " + partition.partition());
            }
        }
    }

    private static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    public static void main(String[] args) throws InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var clients = new Failover(args[0], args[1], Integer.parseInt(args[2]));
        new Thread(clients::produce).start();
        new Thread(() -> clients.consume("consumer", args[3])).start();
        new Thread(() -> clients.consume("orphan", args[4])).start();
        while (true) {
            new Thread(clients::writeOnce).start();
            Thread.sleep(NEW_CLIENT_INTERVAL.toMillis());
        }
    }
}
