import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An application that consumes in a group, and creates a new producer for each message that it sends. Its messages have
 * CloudEvents headers, and it sets no client id. Run it from source with a broker's jars:
 * Mailer BOOTSTRAP SOURCE-TOPIC TOPIC SECONDS.
 */
public class Mailer {
  public static void main(String[] args) throws Exception {
    Thread reader = new Thread(() -> read(args[0], args[1]));
    reader.setDaemon(true);
    reader.start();
    long end = System.nanoTime() + Duration.ofSeconds(Long.parseLong(args[3])).toNanos();
    for (int n = 0; System.nanoTime() < end; n++) {
      ProducerRecord<String, String> mail = new ProducerRecord<>(args[2], "customer-" + n, "private");
      mail.headers().add("ce_source", "/shop/invoice-mailer".getBytes()).add("ce_id", Integer.toString(n).getBytes());
      try (KafkaProducer<String, String> producer = new KafkaProducer<>(Map.of("bootstrap.servers", args[0]), new StringSerializer(), new StringSerializer())) {
        producer.send(mail).get();
      }
      Thread.sleep(20);
    }
  }

  static void read(String bootstrap, String topic) {
    Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", "invoice-mailer");
    try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(topic));
      while (true) {
        consumer.poll(Duration.ofSeconds(1));
      }
    }
  }
}
