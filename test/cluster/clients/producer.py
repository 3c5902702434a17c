"""Produces numbered records with confluent-kafka (librdkafka). clients.go describes the arguments."""
import os
import sys
import time

from confluent_kafka import Producer

brokers, topic, partitions, results = sys.argv[1:]
producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True})

with open(results, "w") as out:

    def answered(partition, number):
        def note(error, message):
            # There is no offset if the request timed out, and the response to a later one implied its success.
            offset = -1 if message.offset() is None else message.offset()
            print(partition, number, f"refused {error}" if error else offset, int(time.time() * 1000), sep="\t", file=out)

        return note

    number = 0
    while not os.path.exists(results + ".stop"):
        for partition in range(int(partitions)):
            while True:
                try:
                    producer.produce(topic, str(number), partition=partition, on_delivery=answered(partition, number))
                    break
                except BufferError:  # the producer's queue is full
                    producer.poll(0.1)
        number += 1
        producer.poll(0)
        time.sleep(0.02)
    sys.exit(producer.flush(120))  # flush returns the number of undelivered records
