import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.function.LongFunction;
import java.util.stream.LongStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.ShareGroupDescription;
import org.apache.kafka.clients.admin.SharePartitionOffsetInfo;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The topic, share group and clients of one scenario. The topic and the group have the same name. */
class ShareFixture {
    static final Duration POLL = Duration.ofMillis(100);
    private static final Duration WAIT_MAX = Duration.ofSeconds(60);

    final String name;
    final TopicPartition first;
    final Admin admin;
    private final String bootstrap;
    private final List<Runnable> closers = new ArrayList<>();

    ShareFixture(String bootstrap, String name) {
        this.bootstrap = bootstrap;
        this.name = name;
        first = new TopicPartition(name, 0);
        admin = Admin.create(properties());
        closers.add(admin::close);
    }

    final void close() {
        closers.forEach(Runnable::run);
    }

    /** Converts settings of the form KEY=VALUE. */
    final Map<String, Object> properties(String... settings) {
        Map<String, Object> p = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
        for (String setting : settings) {
            p.put(setting.split("=")[0], setting.split("=")[1]);
        }
        return p;
    }

    /** Creates the topic, and lets the group start at its first record. */
    final void create(int partitions) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, partitions, (short) 1))).all().get();
        configure(ConfigResource.Type.GROUP, "share.auto.offset.reset", "earliest");
        admin.listOffsets(Map.of(first, OffsetSpec.latest())).all().get(); // It retries until the leader is ready.
    }

    /** Changes a setting of the topic or group, and waits until a broker reports it. */
    final void configure(ConfigResource.Type type, String key, String value) throws Exception {
        ConfigResource resource = new ConfigResource(type, name);
        AlterConfigOp set = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(resource, List.of(set))).all().get();
        await(key, value, () -> admin.describeConfigs(List.of(resource)).all().get().get(resource).get(key).value());
    }

    /** Returns a producer that sends only when it is flushed, so that the scenario determines the batches. */
    final KafkaProducer<String, String> producer(String... settings) {
        Map<String, Object> p = properties(settings);
        p.put("linger.ms", "60000");
        KafkaProducer<String, String> producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer());
        closers.add(() -> producer.close(Duration.ZERO));
        return producer;
    }

    /** Writes one batch. Each record has its offset as its value. */
    final void write(KafkaProducer<String, String> producer, int partition, long from, long to) throws Exception {
        var sent = LongStream.range(from, to)
            .mapToObj(offset -> producer.send(new ProducerRecord<>(name, partition, null, "" + offset))).toList();
        producer.flush();
        expect("offset of the batch", from, sent.get(0).get().offset());
    }

    /** Creates the topic with one partition and one batch. */
    final void createWith(int records) throws Exception {
        create(1);
        write(producer(), 0, 0, records);
    }

    /** Returns a subscribed consumer. Its acknowledgements are explicit by default. */
    final KafkaShareConsumer<String, String> consumer(String... settings) {
        Map<String, Object> p = properties("group.id=" + name, "share.acknowledgement.mode=explicit", "fetch.max.wait.ms=100");
        p.putAll(properties(settings));
        KafkaShareConsumer<String, String> c = new KafkaShareConsumer<>(p, new StringDeserializer(), new StringDeserializer());
        closers.add(c::close);
        c.subscribe(List.of(name));
        return c;
    }

    /** Returns the next records, which must match want: a list such as "3#1 4#2" of offsets with delivery counts. */
    static List<ConsumerRecord<String, String>> receive(KafkaShareConsumer<String, String> c, String want) throws Exception {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        await("arrival of " + want, true, () -> {
            // The poll is long, because one that starts while records arrive makes the client fetch ahead.
            c.poll(WAIT_MAX.dividedBy(3)).forEach(records::add);
            return !records.isEmpty();
        });
        expect("records", want, String.join(" ", records.stream().map(ShareFixture::delivery).toList()));
        return records;
    }

    static String delivery(ConsumerRecord<String, String> r) {
        expect("value", "" + r.offset(), r.value());
        return r.offset() + "#" + r.deliveryCount().orElseThrow();
    }

    /** Acknowledges each record with the type for its offset, and throws the error of the broker. */
    static void commit(KafkaShareConsumer<String, String> c, Iterable<ConsumerRecord<String, String>> records,
                       LongFunction<AcknowledgeType> type) {
        records.forEach(r -> c.acknowledge(r, type.apply(r.offset())));
        var results = c.commitSync();
        expect("commitSync has a result", records.iterator().hasNext(), !results.isEmpty());
        results.values().forEach(result -> result.ifPresent(e -> {
            throw e;
        }));
    }

    static void process(KafkaShareConsumer<String, String> c, String want, AcknowledgeType type) throws Exception {
        commit(c, receive(c, want), offset -> type);
    }

    final ShareGroupDescription describe() throws Exception {
        return admin.describeShareGroups(List.of(name)).all().get().get(name);
    }

    final Map<TopicPartition, SharePartitionOffsetInfo> offsets() throws Exception {
        return admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec())).partitionsToOffsetInfo(name).get();
    }

    /** Returns the lag of the first partition, or -1. Kafka has none until the first acknowledgement. */
    final long lag() throws Exception {
        return Optional.ofNullable(offsets().get(first)).flatMap(SharePartitionOffsetInfo::lag).orElse(-1L);
    }

    /** Waits until the first partition has no lag. The consumer must not receive another record. */
    final void drained(KafkaShareConsumer<String, String> c) throws Exception {
        await("lag", 0L, () -> {
            expect("further records", 0, c.poll(POLL).count());
            return lag();
        });
    }

    static void expect(String what, Object want, Object got) {
        if (!Objects.equals(want, got)) {
            throw new IllegalStateException(what + ": got " + got + ", want " + want);
        }
    }

    static void await(String what, Object want, Callable<?> get) throws Exception {
        long deadline = System.nanoTime() + WAIT_MAX.toNanos();
        Object got = get.call();
        for (; !want.equals(got) && System.nanoTime() - deadline < 0; got = get.call()) {
            Thread.sleep(20);
        }
        expect(what, want, got);
    }

    interface Action {
        void run() throws Exception;
    }

    /** Returns the simple class name of the action's exception, or "none". */
    static String error(Action action) {
        try {
            action.run();
            return "none";
        } catch (Exception e) {
            return (e instanceof ExecutionException ? e.getCause() : e).getClass().getSimpleName();
        }
    }
}
