import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Stands in for a test suite. Run it from source with the client's jars: Suite leaking|healthy. */
public class Suite {
  public static void main(String[] args) throws Exception {
    if (args[0].equals("leaking")) {
      for (int request = 0; request < 12; request++) {
        try (var producer = newProducer()) {
          producer.send(new ProducerRecord<>("orders", "key-" + request, "2 apples")).get();
        }
      }
      return;
    }
    for (int testClass = 0; testClass < 25; testClass++) {
      try (var producer = newProducer()) {
        for (int i = 0; i < 3; i++) {
          var sent = producer.send(new ProducerRecord<>("orders", "key-" + i, "2 apples"));
          if (testClass % 2 == 0) { // The other classes send all their records in one request.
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
