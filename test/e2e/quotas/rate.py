"""Measures librdkafka's throughput under a quota. See main.go."""
import os
import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition

mode, broker, name = sys.argv[1:]
config = {"bootstrap.servers": broker, "client.id": name}
value = bytes(10_000)
began, records = time.monotonic(), 0


def count(more):
    global records
    if time.monotonic() - began >= 15:
        records += more


if mode == "produce":
    producer = Producer(config | {"queue.buffering.max.messages": 2000, "enable.idempotence": True})
    while time.monotonic() - began < 45:
        try:
            producer.produce(name, value, on_delivery=lambda error, _: count(0 if error else 1))
            producer.poll(0)
        except BufferError:
            producer.poll(0.05)
else:
    consumer = Consumer(config | {"group.id": name, "enable.auto.commit": False})
    consumer.assign([TopicPartition(name, 0, 0)])
    while time.monotonic() - began < 45:
        count(sum(not r.error() for r in consumer.consume(100, 0.05)))
print(f"{records * len(value) / 1e6 / 30:.2f}", flush=True)
os._exit(0)  # do not wait for queued records
