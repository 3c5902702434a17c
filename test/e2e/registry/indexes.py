"""Writes each message type of generated .proto files with Confluent's serializer: indexes.py URL BOOTSTRAP DIRECTORY FILES

It uses every combination of auto.register.schemas and normalize.schemas, each with its own subject. All records go to
the topic "indexes". Each type has one field with a name of its own, so a decoded record shows its type. For each
record, the script prints that name and the subject. Where a lookup cannot be right, and the registry must warn, it
prints "shifted" as the name, and writes nothing.
"""

import base64
import itertools
import random
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc_tools
from confluent_kafka import Producer
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, topic_subject_name_strategy
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from grpc_tools import protoc

URL, BOOTSTRAP, DIRECTORY, FILES = sys.argv[1:]
CLIENT = SchemaRegistryClient({"url": URL})
HEAD = 'syntax = "proto3"; package shop; import "google/protobuf/descriptor.proto";\n'
RULES = "message Rules { int32 rules_mark = 1; int32 min = 2; } extend google.protobuf.FieldOptions { Rules rules = 50001; }\n"


@dataclass
class Message:
    name: str
    members: list["Message | str"]  # nested messages, and the declarations of maps

    def text(self, cured: bool) -> str:
        members = sorted(self.members, key=lambda m: isinstance(m, str)) if cured else self.members
        body = " ".join(m if isinstance(m, str) else m.text(cured) for m in members)
        return f"message {self.name} {{ int32 {self.name.lower()}_mark = 1 [(rules).min = 1]; {body} }}\n"


def generate(r: random.Random, name: str, depth: int) -> Message:
    members: list[Message | str] = [generate(r, f"{name}{i}", depth - 1) for i in range(r.randint(depth // 2, depth))]
    for number in r.sample(range(2, 9), r.randint(depth // 2, 2)):
        members.append(f"map<{r.choice(['string', 'int64'])}, {r.choice(['bytes', 'Rules', name])}> by_key{number} = {number};")
    r.shuffle(members)
    return Message(name, members)


def compiled(text: str) -> Any:
    Path(DIRECTORY, "events.proto").write_text(text)
    out, include = Path(DIRECTORY, "events.pb"), Path(grpc_tools.__file__).with_name("_proto")
    assert protoc.main(["protoc", f"-I{DIRECTORY}", f"-I{include}", "--include_imports", f"-o{out}", "events.proto"]) == 0
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(out.read_bytes()).file:
        pool.AddSerializedFile(file.SerializeToString())
    return pool.FindFileByName("events.proto")


def types_of(types: Any, shifted: bool = False) -> Iterator[tuple[Any, bool]]:
    """Yields each declared type, and whether a map precedes it or a type around it."""
    for descriptor in types:
        if descriptor.GetOptions().map_entry:
            shifted = True
        else:
            yield descriptor, shifted
            yield from types_of(descriptor.nested_types, shifted)


def name_read(record: bytes) -> str:
    """Returns the type that the record's index selects in the registry's descriptor, as deserializers count."""
    schema = CLIENT.get_schema(int.from_bytes(record[1:5], "big"), fmt="serialized")
    types = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(schema.schema_str)).message_type
    for position in record[6 : 6 + record[5] // 2] or b"\0":  # All numbers are zigzag varints of one byte.
        found = types[position // 2]
        types = found.nested_type
    return str(found.name)


def write(topic: str, text: str, registered: bool, auto: bool, normalize: bool) -> None:
    if registered:
        CLIENT.register_schema(f"{topic}-value", Schema(text, "PROTOBUF"))
    settings = {"auto.register.schemas": auto, "normalize.schemas": normalize, "subject.name.strategy": topic_subject_name_strategy}
    for descriptor, shifted in types_of(compiled(text).message_types_by_name.values()):
        kind, mark = message_factory.GetMessageClass(descriptor), f"{descriptor.name.lower()}_mark"
        record = ProtobufSerializer(kind, CLIENT, settings)(kind(**{mark: 7}), SerializationContext(topic, MessageField.VALUE))
        if shifted and not auto:
            print("shifted", f"{topic}-value")
            continue
        assert name_read(record) == descriptor.name, f"{topic}: {descriptor.name} is read as {name_read(record)} in\n{text}"
        producer.produce("indexes", record, partition=0)
        print(mark, f"{topic}-value")


producer = Producer({"bootstrap.servers": BOOTSTRAP})
for seed in range(int(FILES)):
    r = random.Random(seed)
    messages = [generate(r, name, 2) for name in "AB"[: r.randint(1, 2)]]
    for cured, registered, auto, normalize in itertools.product((False, True), repeat=4):
        if registered or auto:
            topic = f"indexes-{seed}-cured{cured:d}-registered{registered:d}-auto{auto:d}-normalize{normalize:d}"
            write(topic, HEAD + "".join(m.text(cured) for m in messages) + RULES, registered, auto, normalize)
assert producer.flush(60) == 0
