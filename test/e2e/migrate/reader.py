"""The librdkafka consumer. consumers.go describes the arguments."""

import os
import sys

from confluent_kafka import Consumer

brokers, topic, group, results = sys.argv[1:]
# The automatic commit in close() can skip prefetched records that precede a transaction marker, also on Kafka.
consumer = Consumer({"bootstrap.servers": brokers, "group.id": group, "auto.offset.reset": "earliest",
                     "isolation.level": "read_committed", "enable.auto.commit": False})
consumer.subscribe([topic])
last = {}
with open(results, "a") as out:
    while not os.path.exists(results + ".stop"):
        message = consumer.poll(0.2)
        if message is None:
            continue
        if message.error():
            sys.exit(str(message.error()))
        print(message.partition(), message.offset(), message.leader_epoch(), file=out, flush=True)
        last[message.partition()] = message
for message in last.values():
    consumer.commit(message, asynchronous=False)
consumer.close()
