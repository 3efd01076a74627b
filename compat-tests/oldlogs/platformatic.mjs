// The driver for @platformatic/kafka; see doc.go. Its one consumer reads from the start with read_committed.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const require = createRequire(import.meta.url); // unlike import, it follows NODE_PATH
const { Consumer, stringDeserializers } = await import(require.resolve("@platformatic/kafka"));

/** @param {string[]} words */
async function consume([id, , server, topic]) {
  const options = { clientId: id, groupId: id, bootstrapBrokers: [server], deserializers: stringDeserializers };
  for await (const message of await new Consumer(options).consume({ topics: [topic], mode: "earliest" })) {
    console.log(`${id} record ${message.offset} ${message.key} ${message.value ?? ""}`);
  }
}

for await (const line of createInterface({ input: process.stdin })) void consume(line.split(" "));
process.exit();
