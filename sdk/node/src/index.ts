/// <reference lib="esnext.disposable" preserve="true" />
// A Kafka-compatible broker for tests.
import { topicJson } from "./json";
import { bootstrapOf, Kafka, startCluster, type Endpoint } from "./kafka";
import { startProgram } from "./program";
import { isFurtherWorker } from "./runners";
import { printSummary } from "./scenarios";
import { Server } from "./server";
import type { StartOptions } from "./types";

export type { Kafka };
export type * from "./types";

/**
 * Starts an in-memory broker on free ports, or connects to the one that KBROKER_URL names.
 *
 * Await the result to get its addresses. Its methods wait for the start, so it can be used directly where top-level
 * `await` isn't available, as under Jest.
 */
export function startKbroker(options: StartOptions = {}): Kafka & PromiseLike<Kafka> {
  // Jest and Vitest don't run a test file's exit handlers, so stop prints the summary too.
  process.off("exit", printSummary).once("exit", printSummary);
  const ready = start(options).then((endpoint) => ({ ...endpoint, stop: () => stop(endpoint) }));
  const starting = new Kafka(ready);
  const started = ready.then((endpoint) => new Kafka(ready, endpoint, starting));
  started.catch(() => {}); // awaiting it, or any call, reports the error
  // oxlint-disable-next-line unicorn/no-thenable
  return Object.assign(starting, { then: started.then.bind(started) });
}

async function stop(endpoint: Endpoint): Promise<void> {
  await endpoint.stop().finally(() => endpoint.server.release());
  printSummary();
}

async function start(given: StartOptions): Promise<Endpoint> {
  const { topics = [], flags = [], security, kafkaVersion, setup, keepOffsets } = given;
  const options = { security, kafkaVersion, keepOffsets };
  const named = process.env.KBROKER_URL;
  if (!named || named === process.env.KBROKER_EXEC_URL) {
    const own = topics.map((topic) => `--topic=${topic}`);
    if (named) own.push("--join-exec"); // under `kbroker exec`, the program selects the broker
    if (security) own.push(`--security-protocol=${security}`);
    if (kafkaVersion) own.push(`--kafka-version=${kafkaVersion}`);
    if (setup) own.push(`--setup=${setup}`);
    const { url, ...program } = await startProgram([...own, ...flags]);
    return { server: new Server(url), root: "/v1", options, ...program };
  }
  const server = new Server(named);
  if (setup) console.warn(`kbroker: KBROKER_URL is set, so start that broker with --setup ${setup}`);
  // A running broker can't change its options.
  if (isFurtherWorker() || security || kafkaVersion) {
    return await startCluster(server, { topics, setup: true, ...options });
  }
  const listening = await bootstrapOf(server, "/v1");
  const created = topics.map(topicJson);
  if (created.length > 0) await server.call("POST", "/v1/topics", created);
  const bootstrap = process.env.KBROKER_BOOTSTRAP || listening;
  return { server, root: "/v1", bootstrap, options, topics: created, pristine: false, stop: async () => {} };
}
