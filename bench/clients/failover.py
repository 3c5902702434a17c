"""Runs default clients of confluent-kafka (librdkafka). failover_clients.go describes the arguments and the output."""
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

SEND_SECONDS = 0.1
NEW_CLIENT_SECONDS = 1
NEW_CLIENT_LIFE_SECONDS = 5
VALUE = bytes(100)

brokers, topic, partitions, healthy_group, failing_group = sys.argv[1:]


def report(role: str, message: Message) -> None:
    os.write(sys.stdout.fileno(), f"{role} {message.partition()}\n".encode())  # One write keeps the line whole.


def write(producer: Producer, role: str) -> None:
    def delivered(error: KafkaError | None, message: Message) -> None:
        if error:
            raise KafkaException(error)
        report(role, message)

    for partition in range(int(partitions)):
        producer.produce(topic, VALUE, partition=partition, on_delivery=delivered)


def write_once() -> None:
    producer = Producer({"bootstrap.servers": brokers})
    write(producer, "new")
    producer.flush(NEW_CLIENT_LIFE_SECONDS)


def produce() -> None:
    producer = Producer({"bootstrap.servers": brokers})
    while True:
        write(producer, "producer")
        time.sleep(SEND_SECONDS)
        producer.poll(0)


def consume(role: str, group: str) -> None:
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": group})
    consumer.subscribe([topic])
    while True:
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error():
            print(role, message.error(), file=sys.stderr)  # The library retries by itself.
        else:
            report(role, message)


def start(work: Callable[..., None], *args: str) -> None:
    threading.Thread(target=work, args=args, daemon=True).start()


def fail(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    os._exit(1)


threading.excepthook = fail
start(produce)
start(consume, "consumer", healthy_group)
start(consume, "orphan", failing_group)
while True:
    start(write_once)
    time.sleep(NEW_CLIENT_SECONDS)
