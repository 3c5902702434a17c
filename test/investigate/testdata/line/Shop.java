import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Shop BOOTSTRAP PAUSE creates a producer for each record, with a pause in milliseconds between them. With the pause
 * "keep", it keeps one producer. Nothing in its records or settings names it.
 */
public class Shop {
  static final Properties SETTINGS = new Properties();
  static final ProducerRecord<String, String> RECEIPT = new ProducerRecord<>("receipts", "paid");

  public static void main(String[] args) throws Exception {
    SETTINGS.put("bootstrap.servers", args[0]);
    SETTINGS.put("enable.idempotence", "true");
    SETTINGS.put("key.serializer", StringSerializer.class);
    SETTINGS.put("value.serializer", StringSerializer.class);
    KafkaProducer<String, String> kept = args[1].equals("keep") ? new KafkaProducer<>(SETTINGS) : null;
    while (kept != null) {
      kept.send(RECEIPT).get();
      Thread.sleep(500);
    }
    while (true) {
      sendReceipt();
      Thread.sleep(Long.parseLong(args[1]));
    }
  }

  static void sendReceipt() throws Exception {
    try (KafkaProducer<String, String> producer = new KafkaProducer<>(SETTINGS)) { // LEAK
      producer.send(RECEIPT).get();
    }
  }
}
