import logging
import sys

from kafka import KafkaProducer

logging.basicConfig(level=logging.INFO)
for _ in range(2):
    producer = KafkaProducer(bootstrap_servers=sys.argv[1], enable_idempotence=True)  # LEAK
    producer.send("receipts", b"paid").get(60)
    producer.close()
