// The driver for KafkaJS; see doc.go.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const require = createRequire(import.meta.url); // unlike import, it follows NODE_PATH
const { CompressionCodecs, CompressionTypes, Kafka, logLevel } = require("kafkajs");

/** @typedef {{ send?: (key: string) => Promise<void>, stop: () => Promise<void> }} Session */

/** @param {string} library */
function decompressor(library) {
  return () => ({ decompress: (/** @type {Buffer} */ data) => Buffer.from(require(library).decompress(data)) });
}

// KafkaJS itself has only gzip.
CompressionCodecs[CompressionTypes.Snappy] = require("kafkajs-snappy");
CompressionCodecs[CompressionTypes.LZ4] = decompressor("lz4js");
CompressionCodecs[CompressionTypes.ZSTD] = decompressor("fzstd");

/**
 * @param {string} id
 * @param {string} server
 */
function client(id, server) {
  return new Kafka({ clientId: id, brokers: [server], logLevel: logLevel.NOTHING, connectionTimeout: 30_000 });
}

/**
 * KafkaJS consumes only in a group, and read_committed is its default.
 * @param {string} id
 * @param {string[]} args
 * @returns {Promise<Session>}
 */
async function consume(id, [server, topic, offset, fetchBytes]) {
  const small = fetchBytes === "0" ? {} : { maxBytesPerPartition: Number(fetchBytes), maxWaitTimeInMs: 1000 };
  const consumer = client(id, server).consumer({ groupId: id, ...small });
  consumer.on(consumer.events.CRASH, (/** @type {any} */ event) => console.log(`${id} error ${event.payload.error}`));
  if (Number(offset) >= 0) {
    consumer.on(consumer.events.GROUP_JOIN, () => consumer.seek({ topic, partition: 0, offset }));
  }

  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({
    eachMessage: async (/** @type {any} */ { message }) =>
      console.log(`${id} record ${message.offset} ${message.key} ${message.value ?? ""}`),
  });
  return { stop: () => consumer.disconnect() };
}

/**
 * @param {string} id
 * @param {string[]} args
 * @returns {Promise<Session>}
 */
async function produce(id, [server, topic, mode]) {
  const transactionalId = mode === "transactional" ? id : undefined;
  const producer = client(id, server).producer({ idempotent: mode !== "plain", transactionalId });
  await producer.connect();
  return {
    async send(key) {
      const transaction = transactionalId ? await producer.transaction() : undefined;
      await (transaction ?? producer).send({ topic, messages: [{ key, value: key }] });
      await transaction?.commit();
      console.log(`${id} sent`);
    },
    stop: () => producer.disconnect(),
  };
}

/** @type {Map<string, Promise<Session>>} */
const sessions = new Map();

/** @param {string[]} words */
async function run([id, verb, ...args]) {
  try {
    if (verb === "consume") sessions.set(id, consume(id, args));
    if (verb === "produce") sessions.set(id, produce(id, args));
    const session = await sessions.get(id);
    if (verb === "send") await session?.send?.(args[0]);
    if (verb === "stop") await session?.stop();
  } catch (error) {
    console.log(`${id} error ${error}`);
  }
}

for await (const line of createInterface({ input: process.stdin })) void run(line.split(" "));
process.exit();
