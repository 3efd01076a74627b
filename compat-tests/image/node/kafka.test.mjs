// Testcontainers for Node.js starts kbroker's image in the place of Confluent's and Redpanda's.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { KafkaContainer } from "@testcontainers/kafka";
import { RedpandaContainer } from "@testcontainers/redpanda";
import { Kafka, logLevel } from "kafkajs";
import { GenericContainer, getContainerRuntimeClient, Network, Wait } from "testcontainers";

process.env.KAFKAJS_NO_PARTITIONER_WARNING = "1";

const needsEngine = { skip: Boolean(process.env.WITHOUT_ENGINE) };

// 7.6.0 is started for ZooKeeper, 8.1.0 for KRaft.
for (const image of ["confluentinc/cp-kafka:7.6.0", "confluentinc/cp-kafka:8.1.0"]) {
  test(image, async (t) => {
    const container = await start(t, new KafkaContainer(image));
    await run(container, "kafka-topics --bootstrap-server localhost:9092 --create --topic orders --partitions 3");
    await exchange({ brokers: [`${container.getHost()}:${container.getMappedPort(9093)}`] });
    await stop(t, container);
  });
}

test("a second container on the same network", needsEngine, async (t) => {
  const network = await new Network().start();
  const kafka = new KafkaContainer("confluentinc/cp-kafka:8.1.0").withNetwork(network).withNetworkAliases("kafka");
  const container = await start(t, kafka);
  await run(container, "kafka-topics --bootstrap-server kafka:9092 --create --topic orders");
  await exchange({ brokers: [`${container.getHost()}:${container.getMappedPort(9093)}`] });
  const client = await new GenericContainer("confluentinc/cp-kafka:8.1.0")
    .withNetwork(network)
    .withCommand("kafka-console-consumer --bootstrap-server kafka:9092 --topic orders --from-beginning --max-messages 1".split(" "))
    .withWaitStrategy(Wait.forLogMessage("from the host"))
    .start();
  await client.stop();
  await container.stop();
  await network.stop();
});

test("a listener with TLS and SCRAM", needsEngine, async (t) => {
  const passphrase = "of the keystore";
  const { certificate, content } = keystore(passphrase);
  const kafka = new KafkaContainer("confluentinc/cp-kafka:8.1.0").withSaslSslListener({
    port: 9096,
    sasl: { mechanism: "SCRAM-SHA-512", user: { name: "app", password: "of the app" } },
    keystore: { content, passphrase },
  });
  const container = await start(t, kafka);
  await run(container, "kafka-topics --bootstrap-server localhost:9092 --create --topic orders");
  // A new object each time: kafkajs keeps the first password in it.
  const secure = (password) => ({
    brokers: [`${container.getHost()}:${container.getMappedPort(9096)}`],
    ssl: { ca: [certificate] },
    sasl: { mechanism: "scram-sha-512", username: "app", password },
  });
  await exchange(secure("of the app"));
  const stranger = client(secure("another")).admin();
  await assert.rejects(stranger.connect(), /SASL|authentication/i);
  await stranger.disconnect();
  await stop(t, container);
});

test("Redpanda", async (t) => {
  const container = await start(t, new RedpandaContainer("redpandadata/redpanda:v24.1.2"));
  await run(container, "rpk topic create orders -p 3");
  await exchange({ brokers: [container.getBootstrapServers()] });
  await stop(t, container);
});

async function start(t, container) {
  const began = performance.now();
  if (process.env.VERBOSE) container.withLogConsumer((stream) => stream.pipe(process.stderr));
  const started = await container.start();
  t.diagnostic(`started in ${Math.round(performance.now() - began)} ms`);
  t.after(() => started.stop());
  return started;
}

async function run(container, command) {
  const { exitCode, output } = await container.exec(command.split(" "));
  assert.equal(exitCode, 0, output || "the container ended");
}

// stop ends the container with a signal that its broker answers. Docker kills one that doesn't after ten seconds.
async function stop(t, container) {
  const began = performance.now();
  const id = container.getId();
  await container.stop({ remove: false, timeout: 10_000 });
  t.diagnostic(`stopped in ${Math.round(performance.now() - began)} ms`);
  const stopped = (await getContainerRuntimeClient()).container.getById(id);
  const { State } = await stopped.inspect();
  await stopped.remove({ v: true });
  assert.notEqual(State.ExitCode, 137, "killed");
}

function client(settings) {
  return new Kafka({ clientId: "test", logLevel: logLevel.NOTHING, retry: { retries: 2 }, ...settings });
}

// exchange writes a record to the topic orders, which exists, reads it as a group, and commits.
async function exchange(settings) {
  const kafka = client(settings);
  const [admin, producer, consumer] = [kafka.admin(), kafka.producer(), kafka.consumer({ groupId: "billing" })];
  try {
    await Promise.all([admin.connect(), producer.connect(), consumer.connect()]);
    await producer.send({ topic: "orders", messages: [{ value: "from the host" }] });
    await consumer.subscribe({ topic: "orders", fromBeginning: true });
    const value = await new Promise((resolve, reject) => {
      consumer.run({ eachMessage: async ({ message }) => resolve(message.value.toString()) }).catch(reject);
    });
    assert.equal(value, "from the host");
    await consumer.stop(); // commits
    const [{ partitions }] = await admin.fetchOffsets({ groupId: "billing", topics: ["orders"] });
    assert.ok(partitions.some(({ offset }) => offset === "1"), JSON.stringify(partitions));
  } finally {
    await Promise.all([admin.disconnect(), producer.disconnect(), consumer.disconnect()]);
  }
}

// keystore makes a certificate for localhost and its PKCS #12 file.
function keystore(passphrase) {
  const folder = mkdtempSync(join(tmpdir(), "kbroker-"));
  const file = (name) => join(folder, name);
  try {
    execFileSync("openssl", ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "1", "-subj", "/CN=localhost",
      "-addext", "subjectAltName=DNS:localhost", "-keyout", file("key"), "-out", file("cert")], { stdio: "pipe" });
    execFileSync("openssl", ["pkcs12", "-export", "-inkey", file("key"), "-in", file("cert"), "-out", file("p12"),
      "-passout", `pass:${passphrase}`]);
    return { certificate: readFileSync(file("cert"), "utf8"), content: readFileSync(file("p12")) };
  } finally {
    rmSync(folder, { recursive: true });
  }
}
