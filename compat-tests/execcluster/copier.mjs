// The service for KafkaJS; see execcluster_test.go.
import { once } from "node:events";
import { createRequire } from "node:module";

const kafkajs = createRequire(import.meta.url)("kafkajs"); // unlike import, it follows NODE_PATH
const inputEnded = once(process.stdin.resume(), "end");

const brokers = process.env.KAFKA_BOOTSTRAP_SERVERS.split(",");
const kafka = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.ERROR });
const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
const consumer = kafka.consumer({ groupId: "copier", maxWaitTimeInMs: 200 });
await Promise.all([producer.connect(), consumer.connect()]);
await consumer.subscribe({ topics: ["in"], fromBeginning: true });
await consumer.run({
  eachMessage: async ({ partition, message }) => {
    await producer.send({ topic: "out", messages: [{ partition, value: message.value }] });
  },
});

await inputEnded;
await Promise.all([consumer.disconnect(), producer.disconnect()]);
