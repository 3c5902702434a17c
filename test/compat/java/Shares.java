import static org.apache.kafka.clients.consumer.AcknowledgeType.ACCEPT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.REJECT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RELEASE;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RENEW;
import static org.apache.kafka.common.config.ConfigResource.Type.GROUP;
import static org.apache.kafka.common.config.ConfigResource.Type.TOPIC;

import com.fasterxml.jackson.databind.JsonNode;
import java.lang.reflect.InvocationTargetException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.admin.ListGroupsOptions;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Scenarios for share groups. Each is a method without parameters; shares.go lists and describes them. */
final class Shares extends ShareFixture {
    private static final String LOCK = "share.record.lock.duration.ms";
    /** The scenarios that wait for their next step, by name. */
    private static final Map<String, Shares> PAUSED = new ConcurrentHashMap<>();

    private KafkaShareConsumer<String, String> holder;
    private List<ConsumerRecord<String, String>> held;

    private Shares(String bootstrap, String name) {
        super(bootstrap, name);
    }

    static void run(JsonNode command) throws Exception {
        String name = command.get("name").asText();
        Shares s = PAUSED.containsKey(name) ? PAUSED.remove(name) : new Shares(command.get("bootstrap").asText(), name);
        try {
            Shares.class.getDeclaredMethod(command.get("method").asText()).invoke(s);
        } catch (InvocationTargetException e) {
            throw new IllegalStateException(e.getCause());
        } finally {
            if (!PAUSED.containsKey(name)) {
                s.close();
            }
        }
    }

    void implicit() throws Exception {
        createWith(3);
        var c = consumer("share.acknowledgement.mode=implicit");
        receive(c, "0#1 1#1 2#1");
        drained(c); // The next poll accepts the records.
        var producer = producer();
        write(producer, 0, 3, 5);
        receive(c, "3#1 4#1");
        expect("result", List.of(Optional.empty()), List.copyOf(c.commitSync().values()));
        expect("lag", 0L, lag());
        write(producer, 0, 5, 6);
        receive(c, "5#1");
        c.close(); // It releases the record.
        receive(consumer(), "5#2");
    }

    void explicit() throws Exception {
        createWith(6);
        var c = consumer();
        commit(c, receive(c, "0#1 1#1 2#1 3#1 4#1 5#1"), offset -> List.of(ACCEPT, RELEASE, REJECT).get((int) offset % 3));
        expect("lag", 2L, lag());
        c.acknowledge(receive(c, "1#2 4#2").get(0));
        c.close();
        var next = consumer();
        process(next, "4#3", REJECT);
        drained(next);
    }

    void callbacks() throws Exception {
        createWith(3);
        var c = consumer();
        List<String> calls = new ArrayList<>();
        c.setAcknowledgementCommitCallback((offsets, e) ->
            offsets.values().forEach(some -> some.stream().sorted().forEach(offset -> calls.add(offset + ":" + e))));
        var records = receive(c, "0#1 1#1 2#1");
        commit(c, records.subList(0, 1), offset -> ACCEPT);
        c.acknowledge(records.get(1));
        c.commitAsync();
        c.acknowledge(records.get(2));
        await("callbacks", List.of("0:null", "1:null", "2:null"), () -> {
            expect("further records", 0, c.poll(POLL).count());
            return calls.stream().sorted().toList();
        });
        expect("lag", 0L, lag());
    }

    void limit() throws Exception {
        createWith(2);
        var c = consumer();
        for (String want : List.of("0#1 1#1", "0#2 1#2", "0#3 1#3")) {
            process(c, want, RELEASE);
        }
        // The remaining deliveries have one record each. Their order depends on when the client fetches.
        List<String> seen = new ArrayList<>();
        await("lag", 0L, () -> {
            var records = c.poll(POLL);
            records.forEach(r -> seen.add(delivery(r)));
            commit(c, records, offset -> RELEASE);
            return lag();
        });
        expect("deliveries", List.of("0#4", "0#5", "1#4", "1#5"), seen.stream().sorted().toList());
        drained(c);
    }

    private KafkaShareConsumer<String, String> exact(int records) {
        return consumer("share.acquire.mode=record_limit", "max.poll.records=" + records);
    }

    void renew() throws Exception {
        createWith(2);
        configure(GROUP, LOCK, "5000");
        var slow = exact(2);
        var records = receive(slow, "0#1 1#1");
        expect("lock duration", Optional.of(5000), slow.acquisitionLockTimeoutMs());
        configure(GROUP, LOCK, "60000");
        commit(slow, records.subList(0, 1), offset -> RENEW);
        process(consumer(), "1#2", ACCEPT); // Only the other lock expires.
        slow.acknowledge(records.get(1));
        slow.commitSync();
        process(slow, "0#1", ACCEPT); // The client returns a renewed record again.
        drained(slow);
    }

    void expiry() throws Exception {
        createWith(2);
        configure(GROUP, LOCK, "1000");
        var slow = exact(2);
        var late = receive(slow, "0#1 1#1");
        configure(GROUP, LOCK, "60000");
        var other = consumer();
        var records = receive(other, "0#2 1#2");
        expect("late commit", "InvalidRecordStateException", error(() -> commit(slow, late, offset -> ACCEPT)));
        commit(other, records, offset -> ACCEPT);
        drained(other);
    }

    void several() throws Exception {
        create(2);
        var producer = producer();
        var consumers = List.of(consumer("max.poll.records=10"), consumer("max.poll.records=10"), exact(7), exact(7));
        Set<String> seen = new HashSet<>();
        Set<Object> served = new HashSet<>();
        long[] end = {0};
        await("every consumer has had records, and none is left", true, () -> {
            for (int i = 0; i < 3 && served.size() < consumers.size(); i++, end[0] += 10) {
                write(producer, 0, end[0], end[0] + 10);
                write(producer, 1, end[0], end[0] + 10);
            }
            for (var c : consumers) {
                var records = c.poll(POLL);
                for (var r : records) {
                    expect("first arrival of " + delivery(r), true, seen.add(r.partition() + "-" + r.offset()));
                    served.add(c);
                }
                commit(c, records, offset -> ACCEPT);
            }
            return served.size() == consumers.size() && seen.size() == 2 * end[0];
        });
        expect("lags", List.of(0L, 0L), offsets().values().stream().map(o -> o.lag().orElseThrow()).toList());
    }

    void recordLimit() throws Exception {
        createWith(6);
        var c = exact(2);
        var records = receive(c, "0#1 1#1");
        process(exact(3), "2#1 3#1 4#1", ACCEPT);
        commit(c, records, offset -> offset == 0 ? ACCEPT : RELEASE);
        process(c, "1#2 5#1", ACCEPT);
        drained(c);
    }

    void committed() throws Exception {
        create(1);
        configure(GROUP, "share.isolation.level", "read_committed");
        var producer = producer("transactional.id=" + name);
        producer.initTransactions();
        producer.beginTransaction();
        write(producer, 0, 0, 2);
        producer.abortTransaction();
        producer.beginTransaction();
        write(producer, 0, 3, 5);
        producer.commitTransaction();
        producer.beginTransaction();
        write(producer, 0, 6, 8);
        var c = consumer();
        process(c, "3#1 4#1", ACCEPT);
        expect("records of the open transaction", 0, c.poll(POLL).count());
        producer.commitTransaction();
        process(c, "6#1 7#1", ACCEPT);
        drained(c);
    }

    void compaction() throws Exception {
        create(1);
        configure(TOPIC, "segment.ms", "100000");
        var producer = producer();
        for (int i = 0; i < 4; i++) {
            producer.send(new ProducerRecord<>(name, 0, System.currentTimeMillis() - 600_000, i == 1 ? "once" : "often", "" + i));
            producer.flush();
        }
        var c = exact(4);
        var records = receive(c, "0#1 1#1 2#1 3#1");
        producer.send(new ProducerRecord<>(name, 0, "next segment", "4"));
        producer.flush();
        process(exact(1), "4#1", ACCEPT);
        configure(TOPIC, "cleanup.policy", "compact");
        try (var reader = new KafkaConsumer<>(properties("fetch.max.wait.ms=100"), new StringDeserializer(), new StringDeserializer())) {
            reader.assign(List.of(first));
            await("first offset", Optional.of(1L), () -> {
                reader.seek(first, 0);
                return reader.poll(POLL.multipliedBy(10)).records(first).stream().findFirst().map(ConsumerRecord::offset);
            });
        }
        commit(c, records, offset -> RELEASE);
        process(c, "1#2 3#2", ACCEPT);
        drained(c);
    }

    void deletion() throws Exception {
        createWith(3);
        write(producer(), 0, 3, 5);
        var c = consumer();
        var records = receive(c, "0#1 1#1 2#1 3#1 4#1");
        admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(3))).all().get();
        commit(c, records, offset -> offset == 0 ? ACCEPT : RELEASE);
        process(c, "3#2 4#2", ACCEPT);
        drained(c);
    }

    private void reset(long offset) throws Exception {
        admin.alterShareGroupOffsets(name, Map.of(first, offset)).all().get();
    }

    private void deleteOffsets() throws Exception {
        admin.deleteShareGroupOffsets(name, Set.of(name)).all().get();
    }

    private void deleteGroup() throws Exception {
        admin.deleteShareGroups(List.of(name)).all().get();
    }

    private Optional<GroupState> listed() throws Exception {
        return admin.listGroups(ListGroupsOptions.forShareGroups()).all().get().stream()
            .filter(g -> g.groupId().equals(name)).findFirst().map(g -> g.groupState().orElseThrow());
    }

    private void leave(KafkaShareConsumer<String, String> c) throws Exception {
        c.close();
        await("state", GroupState.EMPTY, () -> describe().groupState());
    }

    void administration() throws Exception {
        createWith(3);
        var c = consumer("client.id=worker");
        process(c, "0#1 1#1 2#1", ACCEPT);
        expect("listing", Optional.of(GroupState.STABLE), listed());
        expect("members", List.of("worker " + Set.of(first)),
            describe().members().stream().map(m -> m.clientId() + " " + m.assignment().topicPartitions()).toList());
        for (Action change : List.<Action>of(() -> reset(1), this::deleteOffsets, this::deleteGroup)) {
            expect("change with a member", "GroupNotEmptyException", error(change));
        }
        leave(c);
        reset(1);
        expect("start and lag", List.of(1L, 2L), List.of(offsets().get(first).startOffset(), lag()));
        var next = consumer();
        process(next, "1#1 2#1", ACCEPT);
        leave(next);
        deleteOffsets();
        expect("offsets", Map.of(), offsets());
        deleteGroup();
        expect("listing", Optional.empty(), listed());
        expect("description", "GroupIdNotFoundException", error(this::describe));
    }

    /** Adds an ACL for the topic or group. The first one denies all other operations on it. */
    private void allow(ResourceType type, AclOperation operation) throws Exception {
        AclBinding acl = new AclBinding(new ResourcePattern(type, name, PatternType.LITERAL),
            new AccessControlEntry("User:ANONYMOUS", "*", operation, AclPermissionType.ALLOW));
        admin.createAcls(List.of(acl)).all().get();
        await("ACLs", 1, () -> admin.describeAcls(acl.toFilter()).values().get().size());
    }

    private String pollError() {
        var c = consumer();
        // The polls are short, because the error of a heartbeat does not end one.
        String result = error(() -> await("arrival of records", true, () -> !c.poll(POLL).isEmpty()));
        error(c::close); // It may repeat the error.
        return result;
    }

    void permissions() throws Exception {
        String group = "GroupAuthorizationException";
        String topic = "TopicAuthorizationException";
        createWith(1);
        reset(0);
        allow(ResourceType.GROUP, AclOperation.DESCRIBE_CONFIGS);
        expect("listing offsets and describing", List.of(group, group), List.of(error(this::offsets), error(this::describe)));
        allow(ResourceType.GROUP, AclOperation.DESCRIBE);
        expect("lag", 1L, lag());
        expect("resetting and reading", List.of(group, group), List.of(error(() -> reset(0)), pollError()));
        allow(ResourceType.GROUP, AclOperation.READ);
        allow(ResourceType.TOPIC, AclOperation.DESCRIBE_CONFIGS);
        expect("offsets of a hidden topic", Map.of(), offsets());
        expect("reading a hidden topic", topic, pollError());
        allow(ResourceType.TOPIC, AclOperation.DESCRIBE);
        expect("resetting and reading", List.of(topic, topic), List.of(error(() -> reset(0)), pollError()));
        allow(ResourceType.TOPIC, AclOperation.READ);
        var c = consumer();
        process(c, "0#1", ACCEPT);
        leave(c);
        expect("deleting", List.of(group, group), List.of(error(this::deleteOffsets), error(this::deleteGroup)));
        allow(ResourceType.GROUP, AclOperation.DELETE);
        deleteOffsets();
        deleteGroup();
    }

    /** Pauses with a member that holds the offsets 1 and 3. The others are finished. */
    void hold() throws Exception {
        createWith(5);
        holder = exact(5);
        commit(holder, receive(holder, "0#1 1#1 2#1 3#1 4#1"), offset -> offset % 2 == 1 ? RELEASE : offset == 2 ? REJECT : ACCEPT);
        held = receive(holder, "1#2 3#2");
        PAUSED.put(name, this);
    }

    /** Continues hold after a crash of the broker, which has lost the locks and does not count their delivery. */
    void resume() throws Exception {
        expect("the commit without a session succeeds", false, error(() -> commit(holder, held, offset -> ACCEPT)).equals("none"));
        process(holder, "1#2 3#2", ACCEPT);
        write(producer(), 0, 5, 6);
        process(holder, "5#1", ACCEPT);
        drained(holder);
    }
}
