import sys

from confluent_kafka import Producer

for _ in range(2):
    producer = Producer({"bootstrap.servers": sys.argv[1], "enable.idempotence": True, "debug": "eos"})  # LEAK
    producer.produce("receipts", b"paid")
    assert producer.flush(60) == 0
