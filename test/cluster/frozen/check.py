"""check.py broker|controller ADDRESS=PID...: freezes a broker with one volume, and checks librdkafka's clients.

- The clients continue soon after the takeover. A producer with acks=0 gets no responses, so it cannot.
- The partitions of healthy brokers have each record once and in order, whatever the producer's settings.
- The partitions that move have each acknowledged record, and those of an idempotent producer once and in order.
- Groups receive each record once and in order, and one with a healthy coordinator does not rebalance.
- The producers find the broker again when it has returned.
"""
import os
import signal
import socket
import struct
import sys
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

PARTITIONS = range(6)
# Twice the target of 5 s, for a busy machine. Without a prompt, the clients need more than 40 s.
RESUME_MAX_SECONDS = 10
WAIT_MAX_SECONDS = 120
PRODUCERS: dict[str, dict[str, Any]] = {
    "default": {},
    "idempotent": {"enable.idempotence": True},
    "no-retries": {"retries": 0},
    "no-acks": {"acks": 0},
    # The groups read this topic. Its producer needs no prompt, so their waits are their own.
    "feed": {"enable.idempotence": True, "topic.metadata.refresh.interval.ms": 1000},
}


class Client:
    """Records the numbers that were acknowledged or received, with their times."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.numbers: list[list[int]] = [[] for _ in PARTITIONS]
        self.times: list[list[float]] = [[] for _ in PARTITIONS]

    def record(self, message: Message) -> None:
        self.numbers[message.partition()].append(int(message.value()))
        self.times[message.partition()].append(time.monotonic())

    def is_active_since(self, start: float) -> bool:
        return all(times and times[-1] > start for times in self.times)

    def longest_pause(self, partitions: list[int], start: float) -> tuple[float, float]:
        """Returns the length and the end of the longest pause that ends after start."""
        return max((b - a, b) for p in partitions for a, b in zip(self.times[p], self.times[p][1:]) if b > start)


class Writer(Client):
    def __init__(self, topic: str, seeds: str) -> None:
        super().__init__(topic)
        self.producer = Producer({"bootstrap.servers": seeds, "client.id": topic, **PRODUCERS[topic]})
        self.sent = 0

    def on_delivery(self, error: KafkaError | None, message: Message) -> None:
        if not error:
            self.record(message)

    def send(self) -> None:
        for p in PARTITIONS:
            self.producer.produce(self.name, str(self.sent), partition=p, on_delivery=self.on_delivery)
        self.sent += 1


class Group(Client):
    def __init__(self, name: str, group: str, seeds: str, protocol: str, members: int) -> None:
        super().__init__(name)
        self.rebalanced = 0.0
        settings = {"group.id": group, "group.protocol": protocol, "auto.offset.reset": "earliest"}
        self.members = [Consumer({"bootstrap.servers": seeds, **settings}) for _ in range(members)]
        for member in self.members:
            member.subscribe(["feed"], on_assign=self.on_rebalance, on_revoke=self.on_rebalance)

    def on_rebalance(self, _member: Consumer, _partitions: list[TopicPartition]) -> None:
        self.rebalanced = time.monotonic()

    def is_balanced(self) -> bool:
        return all(len(m.assignment()) * len(self.members) == len(PARTITIONS) for m in self.members)

    def poll(self) -> None:
        for member in self.members:
            while (message := member.poll(0)) is not None:
                if message.error():
                    sys.exit(f"{self.name} has received an error: {message.error()}")
                self.record(message)


def coordinator(address: str, group: str) -> int:
    """Sends FindCoordinator to one broker, and returns the id or -1. A library might choose the frozen broker."""
    host, port = address.rsplit(":", 1)
    request = struct.pack(">hhihh", 10, 0, 0, 0, len(group)) + group.encode()
    with socket.create_connection((host, int(port)), timeout=30) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        code, broker = struct.unpack(">8xhi", connection.makefile("rb").read(14))
    return -1 if code else broker


class Trial:
    def __init__(self, role: str, pids: dict[str, str]) -> None:
        self.seeds = ",".join(pids)
        self.writers: list[Writer] = []
        self.groups: list[Group] = []
        self.faults: list[str] = []
        admin = AdminClient({"bootstrap.servers": self.seeds})
        for created in admin.create_topics([NewTopic(topic, len(PARTITIONS), 3) for topic in PRODUCERS]).values():
            created.result()
        self.wait("the topics", lambda: PRODUCERS.keys() <= admin.list_topics(timeout=30).topics.keys())
        self.before = admin.list_topics(timeout=30)
        addresses = {b.id: f"{b.host}:{b.port}" for b in self.before.brokers.values()}
        self.victim = next(b for b in addresses if (b == self.before.controller_id) == (role == "controller"))
        self.pid = int(pids[addresses.pop(self.victim)])
        self.witness = min(addresses.values())
        self.wait("the coordinators", lambda: -1 not in self.coordinators().values())

    def coordinators(self) -> dict[str, int]:
        return {group: coordinator(self.witness, group) for group in "abcdefghijkl"}

    def partitions(self, topic: str, moved: bool) -> list[int]:
        return [p for p in PARTITIONS if (self.before.topics[topic].partitions[p].leader == self.victim) == moved]

    def wait(self, what: str, done: Callable[[], bool], sending: bool = False) -> float:
        """Runs the clients until done returns true, and returns that time."""
        deadline = time.monotonic() + WAIT_MAX_SECONDS
        while not done():
            if time.monotonic() > deadline:
                sys.exit("\n".join([*self.faults, f"timed out waiting for {what}"]))
            for writer in self.writers:
                if sending:
                    writer.send()
                writer.producer.poll(0)
            for group in self.groups:
                group.poll()
            time.sleep(0.05)
        return time.monotonic()

    def await_activity(self, since: float) -> float:
        clients = [*self.writers, *self.groups]
        return self.wait("the clients", lambda: all(c.is_active_since(since) for c in clients), sending=True)

    def flush(self) -> None:
        self.wait("the last responses", lambda: not any(len(w.producer) for w in self.writers))

    def freeze(self) -> None:
        names = self.coordinators()
        healthy = [group for group in names if names[group] != self.victim]
        moving = next(group for group in names if names[group] == self.victim)
        steady = [Group(f"group ({p})", healthy.pop(), self.seeds, p, 2) for p in ("classic", "consumer")]
        self.groups = [*steady, Group("group (frozen coordinator)", moving, self.seeds, "classic", 1)]
        self.writers = [Writer(topic, self.seeds) for topic in PRODUCERS]
        balanced = self.wait("the assignments", lambda: all(g.is_balanced() for g in self.groups))
        frozen = self.await_activity(balanced + 3)
        os.kill(self.pid, signal.SIGSTOP)
        taken = self.wait("the takeover", lambda: coordinator(self.witness, moving) not in (-1, self.victim), True)
        print(f"takeover after {taken - frozen:.1f} s", flush=True)
        self.await_activity(taken + RESUME_MAX_SECONDS)
        for writer in self.writers:
            if writer.name != "no-acks":
                self.check_pause(writer, writer.name, frozen, taken)
        for group in self.groups:
            self.check_pause(group, "feed", frozen, taken)
        self.faults += [f"{g.name} has rebalanced" for g in steady if g.rebalanced > frozen]
        # Fetches do not show whether the group has found its new coordinator.
        started = time.monotonic()
        self.groups[-1].members[0].committed([TopicPartition("feed", 0)], timeout=WAIT_MAX_SECONDS)
        if time.monotonic() - started > RESUME_MAX_SECONDS:
            self.faults.append("the group has kept its frozen coordinator")

    def check_pause(self, client: Client, topic: str, frozen: float, taken: float) -> None:
        pause, end = client.longest_pause(self.partitions(topic, moved=True), frozen)
        healthy, _ = client.longest_pause(self.partitions(topic, moved=False), frozen)
        print(f"{client.name}: waited {pause:.1f} s, until {end - taken:.1f} s after the takeover;",
              f"{healthy:.1f} s on healthy partitions", flush=True)
        if end - taken > RESUME_MAX_SECONDS:
            self.faults.append(f"{client.name} has continued too late")

    def read(self, topic: str) -> list[list[int]]:
        log = Client(topic)
        reader = Consumer({"bootstrap.servers": self.witness, "group.id": "reader", "enable.partition.eof": True})
        reader.assign([TopicPartition(topic, p, 0) for p in PARTITIONS])
        unread = set(PARTITIONS)
        while unread:
            message = reader.poll(WAIT_MAX_SECONDS)
            if message is None:
                sys.exit(f"timed out reading {topic}")
            if message.error():
                unread.discard(message.partition())
            else:
                log.record(message)
        reader.close()
        return log.numbers

    def check_records(self) -> None:
        self.flush()
        sent = list(range(self.writers[0].sent))
        self.wait("the last records", lambda: all(n[-1] == sent[-1] for g in self.groups for n in g.numbers))
        for group in self.groups:
            self.faults += [f"{group.name} has misread partition {p}" for p in PARTITIONS if group.numbers[p] != sent]
            for member in group.members:
                member.close()
        self.groups = []
        for writer in self.writers:
            for p, stored in enumerate(self.read(writer.name)):
                if p in self.partitions(writer.name, moved=False) or "enable.idempotence" in PRODUCERS[writer.name]:
                    correct = stored == writer.numbers[p] == sent
                else:
                    correct = writer.name == "no-acks" or set(writer.numbers[p]) <= set(stored)
                if not correct:
                    self.faults.append(f"{writer.name}-{p} has {stored}; acknowledged: {writer.numbers[p]}")
        print(f"checked {len(sent) * len(PARTITIONS)} records of each client", flush=True)

    def thaw(self) -> None:
        os.kill(self.pid, signal.SIGCONT)
        self.await_activity(self.wait("the return of a volume", lambda: self.victim in self.coordinators().values()))
        self.flush()


if __name__ == "__main__":
    trial = Trial(sys.argv[1], dict(argument.split("=") for argument in sys.argv[2:]))
    trial.freeze()
    trial.check_records()
    trial.thaw()
    sys.exit("\n".join(trial.faults) or 0)
