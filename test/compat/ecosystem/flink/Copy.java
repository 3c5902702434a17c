import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Flink's local cluster copies a topic into another: Copy BOOTSTRAP INPUT OUTPUT GROUP GUARANTEE CHECKPOINTS [CHECKPOINT to start from].
 * GUARANTEE is AT_LEAST_ONCE or EXACTLY_ONCE. The job fails once for each time that a file "fail" is put beside the directory CHECKPOINTS.
 */
public final class Copy {
    // The job fails some records after it has seen the file. The first record of a burst would find its transaction empty,
    // because a checkpoint has committed the previous burst.
    private static final AtomicInteger recordsUntilFailure = new AtomicInteger();

    public static void main(String[] args) throws Exception {
        Configuration config = new Configuration();
        config.setString("execution.checkpointing.interval", "500 ms");
        config.setString("execution.checkpointing.mode", args[4]);
        config.setString("execution.checkpointing.dir", "file://" + args[5]);
        config.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        config.setString("execution.checkpointing.num-retained", "3");
        config.setString("execution.checkpointing.tolerable-failed-checkpoints", "1000");
        config.setString("state.backend.type", "hashmap");
        config.setString("restart-strategy.type", "fixed-delay");
        config.setString("restart-strategy.fixed-delay.attempts", "100");
        config.setString("restart-strategy.fixed-delay.delay", "1 s");
        config.setString("taskmanager.memory.network.min", "16mb");
        config.setString("taskmanager.memory.network.max", "16mb");
        config.setString("taskmanager.memory.managed.size", "16mb");
        config.setString("parallelism.default", "2");
        if (args.length > 6) {
            config.setString("execution.state-recovery.path", "file://" + args[6]);
        }
        StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(2, config);
        KafkaSource<String> source = KafkaSource.<String>builder()
            .setBootstrapServers(args[0]).setTopics(args[1]).setGroupId(args[3])
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        KafkaSink<String> sink = KafkaSink.<String>builder()
            .setBootstrapServers(args[0])
            .setDeliveryGuarantee(DeliveryGuarantee.valueOf(args[4]))
            .setTransactionalIdPrefix(args[3])
            .setProperty("transaction.timeout.ms", "60000")
            .setRecordSerializer(KafkaRecordSerializationSchema.builder().setTopic(args[2]).setValueSerializationSchema(new SimpleStringSchema()).build())
            .build();
        String fail = Path.of(args[5]).resolveSibling("fail").toString();
        env.fromSource(source, WatermarkStrategy.noWatermarks(), "in").uid("in")
            .map(line -> {
                if (Files.deleteIfExists(Path.of(fail))) {
                    recordsUntilFailure.set(50);
                }
                if (recordsUntilFailure.getAndUpdate(n -> Math.max(n - 1, 0)) == 1) {
                    Thread.sleep(1000); // Lets the sink's producer send the records, which closing it would discard.
                    throw new IllegalStateException("fails as asked");
                }
                return "flink " + line;
            }).returns(String.class).uid("map")
            .sinkTo(sink).uid("out");
        System.out.println("STREAMING");
        env.execute("copy");
    }
}
