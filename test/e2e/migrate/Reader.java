import java.io.FileWriter;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * The Java consumer; consumers.go describes the arguments. With -Dseek=true it has no group, and continues from the
 * offsets and leader epochs in its results. It then fails if it believes that the log was truncated.
 */
class Reader {
    public static void main(String[] args) throws IOException {
        boolean seek = Boolean.getBoolean("seek");
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", args[0], "isolation.level", "read_committed"));
        config.putAll(seek ? Map.of("auto.offset.reset", "none") : Map.of("auto.offset.reset", "earliest", "group.id", args[2]));
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
                var out = new FileWriter(args[3], true)) {
            if (seek) {
                seekToStored(consumer, args[1], Path.of(args[3]));
            } else {
                consumer.subscribe(List.of(args[1]));
            }
            while (!Files.exists(Path.of(args[3] + ".stop"))) {
                for (var r : consumer.poll(Duration.ofMillis(200))) {
                    out.write(r.partition() + " " + r.offset() + " " + r.leaderEpoch().orElseThrow() + "\n");
                }
                out.flush();
            }
            if (!seek) {
                consumer.commitSync();
            }
        }
    }

    static void seekToStored(KafkaConsumer<String, String> consumer, String topic, Path results) throws IOException {
        Map<TopicPartition, OffsetAndMetadata> next = new HashMap<>();
        consumer.partitionsFor(topic).forEach(p -> next.put(new TopicPartition(topic, p.partition()), new OffsetAndMetadata(0)));
        for (String line : Files.readAllLines(results)) {
            String[] fields = line.split(" ");
            next.put(new TopicPartition(topic, Integer.parseInt(fields[0])),
                    new OffsetAndMetadata(Long.parseLong(fields[1]) + 1, Optional.of(Integer.parseInt(fields[2])), ""));
        }
        consumer.assign(next.keySet());
        next.forEach(consumer::seek);
    }
}
