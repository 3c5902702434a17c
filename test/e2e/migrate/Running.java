import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An application with default settings that is never restarted. It takes BROKERS TOPIC CONSUMER..., produces each line
 * of its input, and prints what it has sent and read. A consumer is a group protocol, or "assign" for one without a
 * group. Any exception ends the process.
 */
class Running {
    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        for (String kind : List.of(args).subList(2, args.length)) {
            new Thread(() -> consume(args[0], args[1], kind)).start();
        }
        var input = new BufferedReader(new InputStreamReader(System.in));
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", args[0]), new StringSerializer(), new StringSerializer())) {
            for (String line; (line = input.readLine()) != null; ) {
                long offset = producer.send(new ProducerRecord<>(args[1], line)).get().offset();
                System.out.println("producer has " + line + " at " + offset + ".");
            }
        }
    }

    static void consume(String brokers, String topic, String kind) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", brokers, "auto.offset.reset", "earliest"));
        if (!kind.equals("assign")) {
            config.putAll(Map.of("group.id", kind, "group.protocol", kind));
        }
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            if (kind.equals("assign")) {
                consumer.assign(List.of(new TopicPartition(topic, 0)));
            } else {
                consumer.subscribe(List.of(topic));
            }
            for (long next = 0; ; ) {
                for (var r : consumer.poll(Duration.ofSeconds(1))) {
                    if (r.offset() != next++) {
                        throw new IllegalStateException(kind + " has skipped or repeated records, and is at " + r.offset());
                    }
                    // A client that bootstraps again also rejoins its group, and continues at the committed offset.
                    if (!kind.equals("assign")) {
                        consumer.commitSync();
                    }
                    System.out.println(kind + " has " + r.value() + " at " + r.offset() + ".");
                }
            }
        }
    }
}
