// The part `node` of packaging/check-testcontainers. The tag decides whether the module uses KRaft.
const assert = require("node:assert");
const { KafkaContainer } = require("@testcontainers/kafka");
const { Kafka, logLevel } = require("kafkajs");

async function use(broker) {
  const kafka = new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING });
  const admin = kafka.admin();
  const producer = kafka.producer({ transactionalId: "shop", idempotent: true });
  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  await Promise.all([admin, producer, consumer].map((client) => client.connect()));
  assert(await admin.createTopics({ topics: [{ topic: "orders" }] }));
  for (const end of ["abort", "commit"]) {
    const transaction = await producer.transaction();
    await transaction.send({ topic: "orders", messages: [{ value: end }] });
    await transaction[end]();
  }
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  const { message } = await new Promise((resolve) => consumer.run({ eachMessage: async (it) => resolve(it) }));
  assert.equal(message.value.toString(), "commit");
  await Promise.all([admin, producer, consumer].map((client) => client.disconnect()));
}

async function main() {
  for (let round = 1; round <= Number(process.env.ROUNDS); round++) {
    const image = round % 2 ? process.env.IMAGE : process.env.KRAFT_IMAGE;
    // Podman 4.3 lists every EXPOSE of an image as a binding, and the library waits until all are published.
    const container = await new KafkaContainer(image).withExposedPorts(9092).start();
    await use(`${container.getHost()}:${container.getMappedPort(9093)}`);
    await container.stop();
    console.log(`round ${round} passed`);
  }
}

// Node.js also exits if nothing is left to wait for.
process.exitCode = 1;
main().then(() => (process.exitCode = 0));
