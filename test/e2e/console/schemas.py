"""Checks the console against Confluent's Python serializers, in both directions.

    schemas.py HOST:PORT BOOTSTRAP CONSOLE_URL   runs a registry mock at HOST:PORT, which the console must use, and checks
    schemas.py HOST:PORT                         runs only the mock, which needs no packages
"""

import base64
import csv
import datetime
import importlib
import io
import json
import os
import subprocess
import sys
import tempfile
import threading
import urllib.error
import urllib.parse
import urllib.request
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal
from html.parser import HTMLParser
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, ClassVar

JSON = dict[str, Any]
TIMEOUT_SECONDS = 60

PROTO_FILES = {
    "city.proto": 'syntax = "proto3"; package shop; message City { string name = 1; }',
    "shop.proto": """syntax = "proto3"; package shop; import "city.proto"; import "google/protobuf/timestamp.proto";
        message Order { int32 id = 1; City to = 2; google.protobuf.Timestamp at = 3; }
        message Events { message Paid {} message Returned { int32 id = 1; City to = 2; } }""",
}


class Registry(BaseHTTPRequestHandler):
    """Registers and returns schemas. Each subject has one version."""

    subjects: ClassVar[dict[str, JSON]] = {}
    # Python registers Protobuf schemas as descriptors, which a real registry converts to text.
    proto_texts: ClassVar[dict[str, str]] = {}

    def segments(self) -> list[str]:
        return [urllib.parse.unquote(s) for s in urllib.parse.urlsplit(self.path).path.split("/")[1:]]

    def do_POST(self) -> None:
        subject, number = self.segments()[1], len(self.subjects) + 1
        schema = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        schema.update(subject=subject, version=1, id=number, guid=str(uuid.UUID(int=number)))
        self.reply(self.subjects.setdefault(subject, schema))

    def do_GET(self) -> None:
        match self.segments():
            case ["subjects", subject, "versions", _]:
                found = self.subjects.get(subject)
            case ["schemas", "ids" | "guids", name]:
                found = next((s for s in self.subjects.values() if name in (str(s["id"]), s["guid"])), None)
            case _:
                found = None
        if found and "format=serialized" not in self.path:
            found = found | {"schema": self.proto_texts.get(found["schema"], found["schema"])}
        self.reply(found)

    def reply(self, found: JSON | None) -> None:
        body = json.dumps(found or {"error_code": 40401, "message": "not found"}).encode()
        self.send_response(200 if found else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:
        pass


@dataclass
class Case:
    """An order for Oslo, which is used as both key and value."""

    topic: str
    serializer: Callable[[JSON], Any]  # from a configuration
    deserializer: Any
    order: Callable[[str], Any]  # from the name of a city
    shown: str


def avro_case(client: Any) -> Case:
    from confluent_kafka.schema_registry import Schema, SchemaReference
    from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer

    def record(name: str, fields: JSON) -> str:
        return json.dumps({"type": "record", "name": name, "fields": [{"name": n, "type": t} for n, t in fields.items()]})

    decimal = {"logicalType": "decimal", "precision": 12, "scale": 2}
    at = datetime.datetime(2026, 3, 1, 12, 30, 0, 250000, datetime.timezone.utc)
    fields: dict[str, tuple[Any, Any, str]] = {  # the type, the value, and its JSON
        "id": ("long", 2**53 + 1, "9007199254740993"),
        "total": ({"type": "bytes", **decimal}, Decimal("1234.56"), "1234.56"),
        "refund": ({"type": "fixed", "name": "Money", "size": 10, **decimal}, Decimal("-0.05"), "-0.05"),
        "day": ({"type": "int", "logicalType": "date"}, at.date(), '"2026-03-01"'),
        "time": ({"type": "int", "logicalType": "time-millis"}, at.time(), '"12:30:00.250"'),
        "at": ({"type": "long", "logicalType": "timestamp-micros"}, at, '"2026-03-01T12:30:00.250000Z"'),
        "trace": ({"type": "string", "logicalType": "uuid"}, uuid.UUID(int=7), f'"{uuid.UUID(int=7)}"'),
        "note": (["null", "string"], "Grüße", '"Grüße"'),
        "raw": ("bytes", b"a\xff", r'"a\u00ff"'),
        "to": ("shop.City", None, '{"name":"Oslo"}'),
    }
    client.register_schema("avro-city", Schema(record("shop.City", {"name": "string"}), "AVRO"))
    schema = Schema(record("shop.Order", {n: f[0] for n, f in fields.items()}), "AVRO", [SchemaReference("shop.City", "avro-city", 1)])
    return Case(
        "avro",
        lambda conf: AvroSerializer(client, schema, conf=conf),
        AvroDeserializer(client),
        lambda city: {n: f[1] for n, f in fields.items()} | {"to": {"name": city}},
        "{" + ",".join(f'"{n}":{f[2]}' for n, f in fields.items()) + "}",
    )


def json_case(client: Any) -> Case:
    from confluent_kafka.schema_registry import Schema, SchemaReference
    from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer

    client.register_schema("json-city", Schema('{"properties":{"name":{"type":"string"}}}', "JSON"))
    schema = Schema('{"title":"Order","properties":{"to":{"$ref":"city.json"}}}', "JSON", [SchemaReference("city.json", "json-city", 1)])
    return Case(
        "json",
        lambda conf: JSONSerializer(schema, client, conf=conf),
        JSONDeserializer(schema, schema_registry_client=client),
        lambda city: {"id": 7, "to": {"name": city}},
        '{"id":7,"to":{"name":"Oslo"}}',
    )


def protobuf_cases(client: Any) -> list[Case]:
    from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer

    with tempfile.TemporaryDirectory() as directory:
        sys.path.append(directory)
        for name, text in PROTO_FILES.items():
            Path(directory, name).write_text(text)
            subprocess.run([sys.executable, "-m", "grpc_tools.protoc", "-I.", "--python_out=.", name], cwd=directory, check=True)
            importlib.invalidate_caches()
            module = importlib.import_module(name.replace(".proto", "_pb2"))
            Registry.proto_texts[base64.b64encode(module.DESCRIPTOR.serialized_pb).decode()] = text

    def case(topic: str, message: Any, shown: str, **fields: Any) -> Case:
        return Case(
            topic,
            lambda conf: ProtobufSerializer(message, client, conf),
            ProtobufDeserializer(message, schema_registry_client=client),
            lambda city: message(id=7, to={"name": city}, **fields),
            shown,
        )

    return [
        case("protobuf", module.Order, '{"id":7,"to":{"name":"Oslo"},"at":"1970-01-01T00:01:00Z"}', at={"seconds": 60}),
        case("protobuf-nested", module.Events.Returned, '{"id":7,"to":{"name":"Oslo"}}'),
    ]


def request(url: str, **form: str) -> tuple[int, str]:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        response = opener.open(url, urllib.parse.urlencode(form).encode() or None, TIMEOUT_SECONDS)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, response.read().decode()


def expect(what: str, got: object, want: object) -> None:
    if got != want:
        sys.exit(f"FAIL {what}: got {got!r}, want {want!r}")
    print("PASS", what)


def check(case: Case, bootstrap: str, console: str) -> None:
    from confluent_kafka import Consumer, Producer, TopicPartition
    from confluent_kafka.schema_registry import header_schema_id_serializer
    from confluent_kafka.serialization import MessageField, SerializationContext

    topic, parts = case.topic, (MessageField.KEY, MessageField.VALUE)
    producer = Producer({"bootstrap.servers": bootstrap})
    placements: dict[str, JSON] = {"prefix": {}, "header": {"schema.id.serializer": header_schema_id_serializer}}
    for conf in placements.values():
        headers: list[Any] = []
        key, value = (case.serializer(conf)(case.order("Oslo"), SerializationContext(topic, p, headers)) for p in parts)
        producer.produce(topic, value, key, partition=0, headers=headers)
    producer.flush(TIMEOUT_SECONDS)
    rows = csv.DictReader(io.StringIO(request(f"{console}/messages/download?topic={topic}&from=start&as=csv")[1]))
    expect(f"{topic}: keys and values, with the id in a prefix or header, are {case.shown}", [(r["key"], r["value"]) for r in rows], [(case.shown,) * 2] * 2)

    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, len(placements))])
    forms = {f"an edited record with a {name}": f"/message/edit?topic={topic}&partition=0&offset={i}" for i, name in enumerate(placements)}
    if topic != "protobuf-nested":  # a new record gets the first message type
        forms["a new record"] = f"/messages?topic={topic}"
    edited = case.shown.replace("Oslo", "Tromsø")
    for what, path in forms.items():
        status, page = request(console + path, to="0", key=edited, value=case.shown.replace('"Oslo"', "5"))
        expect(f"{topic}: the console names the wrong field of {what}", (status, "to.name" in page), (400, True))
        status, page = request(console + path, to="0", key=edited, value=edited)
        record = consumer.poll(TIMEOUT_SECONDS) if status == 200 else None
        if record is None:
            sys.exit(f"FAIL {topic}: {what} did not arrive: {page}")
        got = [case.deserializer(b, SerializationContext(topic, p, record.headers())) for b, p in zip((record.key(), record.value()), parts)]
        expect(f"{topic}: Python reads the key and value of {what}", got, [case.order("Tromsø")] * 2)
    consumer.close()


class Form(HTMLParser):
    """The text areas, choices and hidden fields of a page, as a browser would submit them."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.fields: dict[str, str] = {}
        self.area = self.select = ""
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        given = {name: value or "" for name, value in attrs}
        if tag == "textarea":
            self.area = given["name"]
        elif tag == "select":
            self.select = given["name"]
        elif "selected" in given:
            self.fields[self.select] = given["value"]
        elif given.get("type") == "hidden":
            self.fields[given["name"]] = given["value"]

    def handle_data(self, data: str) -> None:
        if self.area:
            self.fields[self.area], self.area = data.removeprefix("\n").replace("\n", "\r\n"), ""


def check_edits(case: Case, bootstrap: str, console: str, source: str) -> None:
    """Edits and resends the records that Python wrote, and then reads all records of the topic."""
    from confluent_kafka import Consumer, TopicPartition
    from confluent_kafka.serialization import MessageField, SerializationContext

    topic, parts = case.topic, (MessageField.KEY, MessageField.VALUE)
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "enable.auto.commit": False})
    first = consumer.get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT_SECONDS)[1]
    for offset in (0, 1):  # the id in a prefix, and in a header
        place = f"?topic={topic}&partition=0&offset={offset}"
        fields = Form(request(f"{console}/message/edit{place}")[1]).fields
        edited = request(f"{console}/message/edit{place}", **fields | {"value": fields["value"].replace("Oslo", "Rome")})
        again = request(f"{console}/message/again{place}", sent="1")
        expect(f"{topic}, {source}: record {offset} is edited and sent again", (edited[0], again[0]), (200, 200))
    consumer.assign([TopicPartition(topic, 0, 0)])
    records = consumer.consume(first + 4, TIMEOUT_SECONDS)
    consumer.close()
    read = [[case.deserializer(b, SerializationContext(topic, p, r.headers())) for b, p in zip((r.key(), r.value()), parts)] for r in records]
    oslo, rome = case.order("Oslo"), case.order("Rome")
    expect(f"{topic}, {source}: Python reads all records", read[first:], [[oslo, rome], [oslo, oslo]] * 2)
    want = [(r.key(), r.value().replace(b"Oslo", city), r.headers()) for r in records[:2] for city in (b"Rome", b"Oslo")]
    expect(f"{topic}, {source}: no other byte has changed", [(r.key(), r.value(), r.headers()) for r in records[first:]], want)


def check_local_files(cases: list[Case], bootstrap: str) -> None:
    """Checks a console that has .proto files, but no registry."""
    with tempfile.TemporaryDirectory() as directory:
        for name, text in PROTO_FILES.items():
            Path(directory, name).write_text(text)
        types = [f"--proto-type={case.topic}=shop.Order" for case in cases]
        command = [os.environ["OTTLA"], "console", "-b", bootstrap, "--allow-changes", "--proto-file", directory, *types]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            try:
                assert process.stdout
                url = next(line.strip() for line in process.stdout if line.strip().startswith("http://"))
                for case in cases:
                    check_edits(case, bootstrap, url.rstrip("/"), "local files")
            finally:
                process.terminate()


def main(address: str, bootstrap: str = "", console: str = "") -> None:
    host, port = address.rsplit(":", 1)
    server = ThreadingHTTPServer((host, int(port)), Registry)
    url = f"http://{host}:{server.server_port}"
    print("registry at", url, flush=True)
    if not bootstrap:
        server.serve_forever()
    else:
        from confluent_kafka.schema_registry import SchemaRegistryClient

        threading.Thread(target=server.serve_forever, daemon=True).start()
        client = SchemaRegistryClient({"url": url})
        protobuf = protobuf_cases(client)
        for case in [avro_case(client), json_case(client), *protobuf]:
            check(case, bootstrap, console)
            # A later version of another type must not affect an edit.
            latest = Registry.subjects[f"{case.topic}-value"]
            Registry.subjects[f"{case.topic}-value"], Registry.subjects[f"{case.topic}-old"] = Registry.subjects["avro-city"], latest
            check_edits(case, bootstrap, console, "registry")
        check_local_files(protobuf, bootstrap)


if __name__ == "__main__":
    main(*sys.argv[1:])
