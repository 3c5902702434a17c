"""Copies a topic in transactions with confluent-kafka (librdkafka). clients.go describes the arguments."""
import os
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

brokers, topic, results = sys.argv[1:]
copy = topic + "-copy"
# With any broker, a static member of librdkafka can fence itself once its session has timed out
# (confluentinc/librdkafka#3437), so the session must outlast the longest outage that the test allows.
consumer = Consumer({"bootstrap.servers": brokers, "group.id": copy, "group.instance.id": copy, "session.timeout.ms": 120_000,
                     "enable.auto.commit": False, "auto.offset.reset": "earliest"})
producer = Producer({"bootstrap.servers": brokers, "transactional.id": copy})


def retried(call, *arguments):
    while True:
        try:
            return call(*arguments)
        except KafkaException as e:
            # When a broker leaves the metadata, librdkafka takes its requests in flight for not persisted, and repeats
            # their records in a larger batch. No broker can recognize that as a duplicate.
            if e.args[0].fatal() and "last partition error _DESTROY_BROKER" in e.args[0].str():
                restart(e)
            if not e.args[0].retriable():
                raise


def restart(reason):
    print("restarts:", reason, flush=True)
    os.execv(sys.executable, [sys.executable, *sys.argv])


def send_offsets(offsets):
    # With any broker, librdkafka waits forever if the group's coordinator has left the cluster
    # (confluentinc/librdkafka#5511).
    watchdog = threading.Timer(20, restart, ["send_offsets_to_transaction hangs"])
    watchdog.start()
    try:
        retried(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata())
    finally:
        watchdog.cancel()


def at_end():
    own = consumer.assignment()
    return own and all(p.offset >= consumer.get_watermark_offsets(p)[1] for p in consumer.committed(own))


retried(producer.init_transactions)
consumer.subscribe([topic])
while not os.path.exists(results + ".stop") or not at_end():
    records = consumer.consume(5000, 0.2)
    for r in records:
        if r.error() and (r.error().fatal() or r.error().code() == KafkaError._FATAL):
            raise KafkaException(r.error())
        # If the coordinator moves just after an assignment, librdkafka reports this error once, and never starts the
        # partitions (rd_kafka_assignment_apply_offsets).
        if r.error() and "Failed to fetch committed offsets" in r.error().str():
            restart(r.error())
        elif r.error():
            print("continues:", r.error(), flush=True)
    records = [r for r in records if not r.error()]
    if not records:
        continue
    producer.begin_transaction()
    try:
        for r in records:
            producer.produce(copy, r.value(), partition=r.partition())
        send_offsets([TopicPartition(topic, *at) for at in {r.partition(): r.offset() + 1 for r in records}.items()])
        retried(producer.commit_transaction)
    except KafkaException as e:
        if not e.args[0].txn_requires_abort():
            raise
        print("aborts:", e, flush=True)
        retried(producer.abort_transaction)
        first = {r.partition(): r.offset() for r in reversed(records)}
        # Other partitions resume at their committed offsets.
        for partition in first.keys() & {p.partition for p in consumer.assignment()}:
            consumer.seek(TopicPartition(topic, partition, first[partition]))
consumer.close()
