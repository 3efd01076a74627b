// Sends a record with KafkaJS and reads one. It verifies the broker's certificate, and fails if anything goes wrong.
// Arguments: HOST:PORT CA-FILE TOPIC [USER PASSWORD]
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const kafkajs = createRequire(import.meta.url)("kafkajs"); // unlike import, it follows NODE_PATH
const [broker, caFile, topic, username, password] = process.argv.slice(2);
const kafka = new kafkajs.Kafka({
  brokers: [broker],
  ssl: { ca: [readFileSync(caFile)] },
  sasl: username ? { mechanism: "scram-sha-256", username, password } : undefined,
  connectionTimeout: 30_000,
  logLevel: kafkajs.logLevel.NOTHING,
});

const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
await producer.connect();
await producer.send({ topic, messages: [0, 1, 2].map((partition) => ({ partition, value: "from Node.js" })) });
await producer.disconnect();

const consumer = kafka.consumer({ groupId: "readers-node", maxWaitTimeInMs: 100 });
await consumer.connect();
await consumer.subscribe({ topic, fromBeginning: true });
await new Promise((resolve, reject) => {
  setTimeout(() => reject(new Error("nothing to read")), 60_000).unref();
  consumer.run({ eachMessage: async (record) => resolve(record) }).catch(reject);
});
await consumer.disconnect();
