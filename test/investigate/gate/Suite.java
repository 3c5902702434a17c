import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Stands in for a test suite. Run it from source with the client's jars: Suite leaking|healthy|batches|repaired. */
public class Suite {
  public static void main(String[] args) throws Exception {
    switch (args[0]) {
      case "leaking" -> write(12, 1);
      case "healthy" -> write(25, 3);
      case "batches" -> write(12, 10);
      case "repaired" -> write(1, 120);
      default -> throw new IllegalArgumentException(args[0]);
    }
  }

  static void write(int producers, int records) throws Exception {
    for (int number = 0; number < producers; number++) {
      try (var producer = newProducer()) {
        for (int i = 0; i < records; i++) {
          var sent = producer.send(new ProducerRecord<>("orders", "key-" + i, "2 apples"));
          if (number % 2 == 0) { // The other producers send all their records in one request.
            sent.get();
          }
        }
      }
    }
  }

  static KafkaProducer<String, String> newProducer() {
    Map<String, Object> settings = Map.of("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
    return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
  }
}
