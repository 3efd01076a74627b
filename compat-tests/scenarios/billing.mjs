// The billing service for KafkaJS; see scenarios_test.go.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const kafkajs = createRequire(import.meta.url)("kafkajs"); // unlike import, it follows NODE_PATH
// The buffer is flushed after a number of ticks, not at a time of day. When the process resumes after a stall, timers
// run before I/O, so an overdue flush would overtake the response that announces a rebalance.
const tickMillis = 200;
const flushTicks = 13;

/**
 * Starts an instance, and returns the function that stops it.
 * @param {string} servers
 * @param {boolean} auto
 * @param {string[]} bugs
 * @returns {Promise<() => Promise<unknown>>}
 */
async function start(servers, auto, bugs) {
  const kafka = new kafkajs.Kafka({ brokers: servers.split(","), logLevel: kafkajs.logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
  const consumer = kafka.consumer({ groupId: "billing" });
  /** Each topic has one partition. @type {Map<string, number>} */
  const next = new Map();
  /** @type {Map<string, number>} */
  const uncommitted = new Map();
  /** @type {Set<string>} */
  const customers = new Set();
  /** @type {{topic: string, value: string}[]} */
  const buffer = [];
  let ticksToFlush = 0;
  let stopped = false;
  let flushed = Promise.resolve();

  /** @param {string} value @returns {Promise<void>} */
  async function send(value) {
    try {
      await producer.send({ topic: "invoices", messages: [{ value }] });
    } catch {
      if (!bugs.includes("rejected-batch") && !stopped) await send(value);
    }
  }

  /** @returns {Promise<void>} */
  async function flushNow() {
    const offsets = [...uncommitted].map(([topic, offset]) => ({ topic, partition: 0, offset: String(offset) }));
    for (const { topic, value } of buffer.splice(0)) {
      if (topic === "customers") customers.add(value);
      else if (customers.has(value.split(":")[0])) await send(value);
      else if (!bugs.includes("late-partition")) buffer.push({ topic, value });
    }
    if (buffer.length > 0) return;
    const current = offsets.filter(({ topic, offset }) => uncommitted.get(topic) === Number(offset));
    for (const { topic } of current) uncommitted.delete(topic);
    // A commit that fails isn't repeated, because the records are then delivered again.
    if (!auto && current.length > 0) await consumer.commitOffsets(current).catch((error) => console.log(error.message));
  }

  /** @returns {Promise<void>} */
  const flush = () => (flushed = flushed.then(flushNow));

  consumer.on(consumer.events.REBALANCING, () => {
    if (bugs.includes("rebalance")) buffer.length = 0;
    uncommitted.clear();
    flush();
  });
  await producer.connect();
  await consumer.subscribe({ topics: ["customers", "orders"], fromBeginning: true });
  await consumer.run({
    autoCommit: auto,
    async eachMessage({ topic, message }) {
      const offset = Number(message.offset);
      if (uncommitted.size === 0) ticksToFlush = flushTicks;
      uncommitted.set(topic, offset + 1);
      const expected = next.get(topic) ?? 0;
      const duplicate = bugs.includes("offset-gaps") ? offset !== expected : offset < expected;
      if (!duplicate || bugs.includes("redelivery")) {
        next.set(topic, offset + 1);
        buffer.push({ topic, value: String(message.value) });
      }
      if (auto) await flush();
    },
  });
  const timer = setInterval(() => uncommitted.size > 0 && --ticksToFlush <= 0 && flush(), tickMillis);
  return () => {
    stopped = true;
    clearInterval(timer);
    return Promise.all([consumer.disconnect(), producer.disconnect()]);
  };
}

/** @type {Map<string, Promise<() => Promise<unknown>>>} */
const instances = new Map();
for await (const line of createInterface({ input: process.stdin })) {
  const [id, servers, , commits, bugs] = line.split(" ");
  if (servers) instances.set(id, start(servers, commits === "auto", bugs.split(",")));
  else instances.get(id)?.then((stop) => stop()).catch(console.log);
}
process.exit(0);
