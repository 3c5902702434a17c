// Takes Confluent's JavaScript serializers through an evolution and a refused change: clients.cjs URL DIRECTORY
// DIRECTORY has the descriptors that clients.py has left.
const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const sr = require("@confluentinc/schemaregistry");
const { create, createFileRegistry, createMutableRegistry, fromBinary, toJson } = require("@bufbuild/protobuf");
const { FileDescriptorSetSchema } = require("@bufbuild/protobuf/wkt");

const [url, directory] = process.argv.slice(2);
const cases = require("./schemas.json");
const orders = [{ id: 1, to: { name: "Oslo" } }, { id: 2, to: { name: "Rome" }, note: "new" }, { id: 3, to: { name: "Bern" }, note: 3 }];
const newClient = () => new sr.SchemaRegistryClient({ baseURLs: [url] });
const messageType = (version) =>
  createFileRegistry(fromBinary(FileDescriptorSetSchema, readFileSync(`${directory}/order${version}.pb`))).getMessage("shop.Order");

async function serialize(kind, version, topic) {
  const client = newClient();
  if (kind === "PROTOBUF") {
    const type = messageType(version);
    const options = { autoRegisterSchemas: true, registry: createMutableRegistry(type) };
    return new sr.ProtobufSerializer(client, sr.SerdeType.VALUE, options).serialize(topic, create(type, orders[version]));
  }
  const { name, referenced, text, fields } = cases[kind];
  await client.register(`city-${kind}`, { schemaType: kind, schema: referenced });
  const references = [{ name, subject: `city-${kind}`, version: 1 }];
  await client.register(`${topic}-value`, { schemaType: kind, schema: text.replace("FIELD", fields[version]), references });
  const Serializer = kind === "AVRO" ? sr.AvroSerializer : sr.JsonSerializer;
  return new Serializer(client, sr.SerdeType.VALUE, { useLatestVersion: true }).serialize(topic, orders[version]);
}

async function deserialize(kind, version, topic, data) {
  const Deserializer = { AVRO: sr.AvroDeserializer, JSON: sr.JsonDeserializer, PROTOBUF: sr.ProtobufDeserializer }[kind];
  const value = await new Deserializer(newClient(), sr.SerdeType.VALUE, {}).deserialize(topic, data);
  return kind === "PROTOBUF" ? toJson(messageType(version), value) : JSON.parse(JSON.stringify(value));
}

async function main() {
  for (const kind of Object.keys(cases)) {
    const topic = `javascript-${kind}`;
    const records = [await serialize(kind, 0, topic), await serialize(kind, 1, topic)];
    for (const [version, data] of records.entries()) {
      assert.deepEqual(await deserialize(kind, version, topic, data), orders[version]);
    }
    await assert.rejects(serialize(kind, 2, topic), (error) => error.status === 409 && error.message.includes("note"));
    console.log("javascript", kind, "has the ids", records.map((data) => data.readInt32BE(1)), "and the third version is refused");
  }
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
