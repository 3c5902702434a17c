"""Takes Confluent's Python serializers through an evolution and a refused change: clients.py URL BOOTSTRAP DIRECTORY [karapace]

For each format, it produces a record of two versions to the topic python-FORMAT, and prints their ids. DIRECTORY has
schemas.json, and gets the descriptors of the Protobuf files, for clients.cjs.
"""

import json
import sys
from pathlib import Path
from typing import Any

import grpc_tools
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from grpc_tools import protoc

URL, BOOTSTRAP, DIRECTORY, *KARAPACE = sys.argv[1:]
CASES = json.loads(Path(DIRECTORY, "schemas.json").read_text())
ORDERS = [{"id": 1, "to": {"name": "Oslo"}}, {"id": 2, "to": {"name": "Rome"}, "note": "new"}, {"id": 3, "to": {"name": "Bern"}, "note": 3}]


def text_of(kind: str, version: int) -> str:
    return str(CASES[kind]["text"].replace("FIELD", CASES[kind]["fields"][version]))


def message_type(version: int) -> Any:
    Path(DIRECTORY, "city.proto").write_text(CASES["PROTOBUF"]["referenced"])
    Path(DIRECTORY, "order.proto").write_text(text_of("PROTOBUF", version))
    out = Path(DIRECTORY, f"order{version}.pb")
    include = Path(grpc_tools.__file__).with_name("_proto")
    assert protoc.main(["protoc", f"-I{DIRECTORY}", f"-I{include}", "--include_imports", f"-o{out}", "order.proto"]) == 0
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(out.read_bytes()).file:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def serialize(kind: str, version: int, context: Any) -> bytes:
    client = SchemaRegistryClient({"url": URL})
    if kind == "PROTOBUF":  # This serializer registers the imports itself.
        order = message_type(version)
        return bytes(ProtobufSerializer(order, client)(order(**ORDERS[version]), context))
    client.register_schema(f"city-{kind}", Schema(CASES[kind]["referenced"], kind))
    schema = Schema(text_of(kind, version), kind, [SchemaReference(CASES[kind]["name"], f"city-{kind}", 1)] if CASES[kind]["name"] else [])
    serializer = AvroSerializer(client, schema) if kind == "AVRO" else JSONSerializer(schema, client)
    return bytes(serializer(ORDERS[version], context))


def deserialize(kind: str, data: bytes, context: Any) -> Any:
    client = SchemaRegistryClient({"url": URL})  # without a cache, so that it fetches the writer's schema
    if kind == "PROTOBUF":
        source = None if KARAPACE else client  # Karapace returns status 500 for a serialized file with references.
        return json_format.MessageToDict(ProtobufDeserializer(message_type(1), schema_registry_client=source)(data, context))
    return (AvroDeserializer(client) if kind == "AVRO" else JSONDeserializer(None, schema_registry_client=client))(data, context)


producer = Producer({"bootstrap.servers": BOOTSTRAP})
consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": "unused", "enable.auto.commit": False, "log_level": 3})
for kind in CASES:
    context = SerializationContext(f"python-{kind}", MessageField.VALUE)
    records = [serialize(kind, version, context) for version in (0, 1)]
    for record in records:
        producer.produce(context.topic, record, partition=0)
    assert producer.flush(60) == 0
    consumer.assign([TopicPartition(context.topic, 0, 0)])
    got = [deserialize(kind, record.value(), context) for record in consumer.consume(2, 60)]
    assert got == ORDERS[:2], f"{kind}: read {got}, want {ORDERS[:2]}"
    try:
        serialize(kind, 2, context)
        sys.exit(f"{kind}: the incompatible schema was accepted")
    except SchemaRegistryError as error:
        assert error.http_status_code == 409, f"{kind}: got {error}, want status 409"
    print("python", kind, "has the ids", [int.from_bytes(record[1:5], "big") for record in records], "and the third version is refused")
