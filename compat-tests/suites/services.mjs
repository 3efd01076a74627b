// The services of KafkaJS, which has only classic groups; see suites_test.go.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const { Kafka, logLevel } = createRequire(import.meta.url)("kafkajs"); // unlike import, it follows NODE_PATH
const [servers, clientIds] = process.argv.slice(2);

/** @typedef {{ topic: string, partition: number, message: { value: Buffer, offset: string } }} Delivery */

/** @param {string} kind */
function client(kind) {
  const clientId = clientIds === "own" ? kind : undefined;
  const logCreator = () => (/** @type {{ log: object }} */ { log }) => console.error(kind, JSON.stringify(log));
  return new Kafka({ brokers: servers.split(","), clientId, logLevel: logLevel.WARN, logCreator });
}

/**
 * @param {string} kind
 * @param {boolean} autoCommit whether the client commits each batch once it is handled
 * @param {(delivery: Delivery) => Promise<void>} eachMessage
 */
async function consume(kind, autoCommit, eachMessage) {
  const consumer = client(kind).consumer({ groupId: kind, heartbeatInterval: 1000, maxWaitTimeInMs: 500 });
  await consumer.subscribe({ topics: [`${kind}-a`, `${kind}-b`], fromBeginning: true });
  await consumer.run({ autoCommit, eachMessage });
}

/** @type {string[]} */
const handled = [];
await consume("classic", true, async ({ message }) => void handled.push(String(message.value)));

const producer = client("copier").producer({ transactionalId: "copier", maxInFlightRequests: 1, idempotent: true });
await producer.connect();
await consume("copier", false, async ({ topic, partition, message }) => {
  const transaction = await producer.transaction();
  try {
    await transaction.send({ topic: "copies", messages: [{ value: message.value }] });
    const partitions = [{ partition, offset: String(Number(message.offset) + 1) }];
    await transaction.sendOffsets({ consumerGroupId: "copier", topics: [{ topic, partitions }] });
    await transaction.commit();
  } catch (error) {
    await transaction.abort();
    throw error; // the client delivers the record again
  }
});

for await (const _ of createInterface({ input: process.stdin })) console.log("handled", ...handled.splice(0));
process.exit(0);
