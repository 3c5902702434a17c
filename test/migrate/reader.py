"""The librdkafka consumer. consumers.go describes the arguments."""

import os
import sys

from confluent_kafka import Consumer

brokers, topic, group, results = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": brokers, "group.id": group, "auto.offset.reset": "earliest", "isolation.level": "read_committed"})
consumer.subscribe([topic])
with open(results, "a") as out:
    while not os.path.exists(results + ".stop"):
        message = consumer.poll(0.2)
        if message is None:
            continue
        if message.error():
            sys.exit(str(message.error()))
        print(message.partition(), message.offset(), message.leader_epoch(), file=out, flush=True)
consumer.close()  # This commits the offsets.
