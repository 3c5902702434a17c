import java.time.Duration;
import java.util.Arrays;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;

/**
 * Counts the orders of each customer, and joins orders with their payments, exactly once:
 * Orders BOOTSTRAP APPLICATION ORDERS PAYMENTS COUNTS PAID STATE_DIRECTORY [name=value...].
 * The cache is disabled, so each order emits a new count. An order that is counted twice or never therefore shows in
 * the output.
 */
public final class Orders {
    public static void main(String[] args) {
        Properties config = new Properties();
        config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, args[0]);
        config.put(StreamsConfig.APPLICATION_ID_CONFIG, args[1]);
        config.put(StreamsConfig.STATE_DIR_CONFIG, args[6]);
        config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        config.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put("auto.offset.reset", "earliest");
        for (String more : Arrays.asList(args).subList(7, args.length)) {
            config.put(more.substring(0, more.indexOf('=')), more.substring(more.indexOf('=') + 1));
        }
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> orders = builder.stream(args[2]);
        KStream<String, String> payments = builder.stream(args[3]);
        orders.groupBy((order, customer) -> customer).count().toStream().mapValues(count -> Long.toString(count)).to(args[4]);
        orders.join(payments, (customer, amount) -> customer + " " + amount, JoinWindows.ofTimeDifferenceWithNoGrace(Duration.ofHours(1)))
            .to(args[5]);
        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.setStateListener((now, before) -> System.out.println("STATE " + now));
        streams.setUncaughtExceptionHandler(e -> {
            e.printStackTrace();
            return org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(Duration.ofSeconds(20))));
        streams.start();
    }
}
