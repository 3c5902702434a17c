"""Stands in for a test suite: suite.py kafka-python|confluent-kafka leaking|healthy|batches|repaired."""

import os
import sys

ADDRESS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]


def with_kafka_python(records: int) -> None:
    from kafka import KafkaProducer

    producer = KafkaProducer(bootstrap_servers=ADDRESS)
    for sent in [producer.send("orders", b"2 apples", b"key-%d" % i) for i in range(records)]:
        sent.get(timeout=30)
    producer.close()


def with_confluent_kafka(records: int) -> None:
    from confluent_kafka import Producer

    producer = Producer({"bootstrap.servers": ADDRESS, "enable.idempotence": True})
    for i in range(records):
        producer.produce("orders", b"2 apples", b"key-%d" % i)
    if producer.flush(30) > 0:
        sys.exit("records were not delivered")


def main() -> None:
    use_producer = {"kafka-python": with_kafka_python, "confluent-kafka": with_confluent_kafka}[sys.argv[1]]
    producers, records = {"leaking": (12, 1), "healthy": (25, 3), "batches": (12, 10), "repaired": (1, 120)}[sys.argv[2]]
    for _ in range(producers):
        use_producer(records)


main()
