// Registers, writes, evolves and reads each format with Confluent's JavaScript client.
// Its arguments are the bootstrap servers and the URLs of three nodes' registries.

const assert = require("node:assert/strict");
const { create, createFileRegistry } = require("@bufbuild/protobuf");
const { FileDescriptorSetSchema } = require("@bufbuild/protobuf/wkt");
const sr = require("@confluentinc/schemaregistry");
const { Kafka, logLevel } = require("kafkajs");

const [bootstrap, ...urls] = process.argv.slice(2);
const nodes = urls.map((url) => new sr.SchemaRegistryClient({ baseURLs: [url] }));
const kafka = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.NOTHING });
const record = { count: 7, home: { city: "Zürich" } };
const { VALUE } = sr.SerdeType;

async function writeLatest(node, topic, Serializer, name, home, user) {
  await node.register(`${topic}-home`, { schemaType: topic, schema: JSON.stringify(home) });
  const references = [{ name, subject: `${topic}-home`, version: 1 }];
  const schema = { schemaType: topic, schema: JSON.stringify(user), references };
  await node.register(`${topic}-value`, schema);
  return new Serializer(node, VALUE, { useLatestVersion: true }).serialize(topic, record);
}

function avro(node, topic, isBroken, hasNote) {
  const home = { type: "record", name: "Home", fields: [{ name: "city", type: "string" }] };
  const fields = [
    { name: "count", type: isBroken ? "string" : "int" },
    { name: "home", type: "Home" },
    ...(hasNote ? [{ name: "note", type: "string", default: "" }] : []),
  ];
  const user = { type: "record", name: "User", fields };
  return writeLatest(node, topic, sr.AvroSerializer, "Home", home, user);
}

function json(node, topic, isBroken, hasNote) {
  const properties = {
    count: { type: isBroken ? "string" : "integer" },
    home: { $ref: "home.json" },
    ...(hasNote ? { note: { type: "string" } } : {}),
  };
  const user = { type: "object", properties, additionalProperties: false };
  return writeLatest(node, topic, sr.JsonSerializer, "home.json", { type: "object" }, user);
}

function protobuf(node, topic, isBroken, hasNote) {
  const [INT32, STRING, MESSAGE] = [5, 9, 11];
  const field = (name, number, type, typeName) => ({ name, number, type, typeName, label: 1 });
  const file = (name, dependency, message, field) => (
    { name, dependency, syntax: "proto3", messageType: [{ name: message, field }] }
  );
  const registry = createFileRegistry(create(FileDescriptorSetSchema, {
    file: [
      file("home.proto", [], "Home", [field("city", 1, STRING)]),
      file("user.proto", ["home.proto"], "User", [
        field("count", 1, isBroken ? STRING : INT32),
        field("home", 2, MESSAGE, ".Home"),
        ...(hasNote ? [field("note", 3, STRING)] : []),
      ]),
    ],
  }));
  const user = registry.getMessage("User");
  const serializer = new sr.ProtobufSerializer(node, VALUE, { autoRegisterSchemas: true });
  serializer.registry.add(user);
  return serializer.serialize(topic, create(user, record));
}

async function readTwo(topic) {
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic, fromBeginning: true });
  const values = [];
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ message }) => values.push(message.value) === 2 && resolve();
    consumer.run({ eachMessage }).catch(reject);
  });
  await consumer.disconnect();
  return values;
}

async function check(topic, write, Deserializer) {
  const values = [await write(nodes[0], topic, false, false), await write(nodes[1], topic, false, true)];
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: values.map((value) => ({ value })) });
  await producer.disconnect();
  assert.deepEqual(await nodes[2].getAllVersions(`${topic}-value`), [1, 2]);
  await assert.rejects(write(nodes[2], topic, true, true), { status: 409, message: /count/ });
  const deserializer = new Deserializer(nodes[2], VALUE, {});
  for (const value of await readTwo(topic)) {
    const read = await deserializer.deserialize(topic, value);
    assert.deepEqual([read.count, read.home.city], [record.count, record.home.city]);
  }
  console.log(topic);
}

(async () => {
  await check("AVRO", avro, sr.AvroDeserializer);
  await check("PROTOBUF", protobuf, sr.ProtobufDeserializer);
  await check("JSON", json, sr.JsonDeserializer);
})();
