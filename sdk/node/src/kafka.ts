// The calls of the control API.
import { Agent } from "node:https";
import { Holders, type Steps } from "./holders";
import { fields, newRecordJson, recordOf, topicJson, type RecordJson } from "./json";
import { afterTest, collectingJest, markSequentialInJest, reportOnFailure, scenarioMillis } from "./runners";
import { failsOnWarnings, printSummary, recordOutcome, scenarioOfRun, type Outcome } from "./scenarios";
import type { Server } from "./server";
import type * as t from "./types";

/** @internal A broker or cluster that is ready. */
export interface Endpoint {
  server: Server;
  /** The path of its control API. */
  root: string;
  bootstrap: string;
  security?: t.Security;
  /** The options that it was started with. Its clusters inherit them. */
  options: t.BrokerOptions;
  /** Topics to create again after each reset. */
  topics: object[];
  /** Whether it was started for these tests and has never been reset, so that all its data is their setup. */
  pristine: boolean;
  stop(): Promise<unknown>;
}

/** Changes when the broker's data changes. */
interface Digest {
  records: string;
}

/** A snapshot that resets return to. */
interface Saved {
  name: string;
  /** A subtest saves its parent's records. */
  by: "user" | "subtest";
  removed: boolean;
}

/** How many reports of stopped clusters are kept for a failed test. */
const maxReports = 5;

/** The maximum number of records that the broker returns in one response. */
const maxRecords = 10_000;

const part = encodeURIComponent;

/** @internal The brokers' addresses. A wildcard address is replaced with the URL's host. */
export async function bootstrapOf(server: Server, root: string): Promise<string> {
  const brokers = await server.call<{ addresses: string[] }[]>("GET", `${root}/brokers`);
  return brokers.map((broker) => broker.addresses[0]?.replace(/^(0\.0\.0\.0|\[::\]|):/, `${server.host}:`)).join(",");
}

/** @internal */
export async function startCluster(server: Server, given: t.ClusterOptions): Promise<Endpoint> {
  const { brokers, topics = [], config, setup, keepOffsets } = given;
  const sent = { security: given.security, kafkaVersion: given.kafkaVersion ?? process.env.KBROKER_KAFKA_VERSION };
  const options = { ...sent, keepOffsets };
  const request = { brokers, config, setup, topics: topics.map(topicJson), ...sent };
  const created = await server.call<{ control: string; security?: t.Security }>("POST", "/v1/clusters", request);
  const { control: root, security } = created;
  await server.hold(`${root}/hold`); // the cluster stops when this connection closes
  const stop = (): Promise<unknown> => server.call("DELETE", root);
  const bootstrap = await bootstrapOf(server, root);
  return { server, root, bootstrap, security, options, topics: [], pristine: true, stop };
}

/** A broker or a cluster. A rejected call or a wait that times out throws an AssertionError with its message. */
export class Kafka implements AsyncDisposable {
  readonly #ready: Promise<Endpoint>;
  readonly #baselines: Saved[];
  readonly #holders: Holders;
  /** Reports of the clusters that this broker started and that have stopped since the last reset. */
  readonly #reports: string[] = [];
  #known: Endpoint | undefined;
  #stopped: Promise<unknown> | undefined;

  /** @internal `twin` is another object for the same broker. */
  constructor(ready: Promise<Endpoint>, known?: Endpoint, twin?: Kafka) {
    this.#ready = ready;
    this.#baselines = twin ? twin.#baselines : [];
    this.#holders = twin ? twin.#holders : new Holders();
    this.#known = known;
    ready.then((endpoint) => (this.#known = endpoint)).catch(() => {}); // each call reports it
  }

  get #endpoint(): Endpoint {
    if (!this.#known) throw new Error("the broker isn't ready yet: await startKbroker(), or its result");
    return this.#known;
  }

  /** For `bootstrap.servers`. */
  get bootstrap(): string {
    return this.#endpoint.bootstrap;
  }

  /** The bootstrap servers as a list, for KafkaJS. */
  get brokers(): string[] {
    return this.bootstrap.split(",");
  }

  /** The URL of the HTTP port. */
  get url(): string {
    return this.#endpoint.server.url;
  }

  /** The URL of the schema registry. With the option `security`, it includes credentials, and uses HTTPS for TLS. */
  get registryUrl(): string {
    const { server, options } = this.#endpoint;
    const { registryPort, username, password = "" } = this.security;
    if (registryPort) {
      const credentials = username ? `${part(username)}:${part(password)}@` : "";
      return `https://${credentials}${this.brokers[0]?.replace(/\d+$/, "")}${registryPort}`;
    }
    return (options.security ? server.urlWithCredentials : server.url) + registryPath(this.#endpoint);
  }

  /** Settings for @kafkajs/confluent-schema-registry: `new SchemaRegistry(kafka.registryConfig)`. */
  get registryConfig(): t.RegistryConfig {
    const { registryPort, ca } = this.security;
    return registryPort ? { host: this.registryUrl, agent: new Agent({ ca }) } : { host: this.registryUrl };
  }

  /** The security protocol, the CA certificate and the SASL credentials. */
  get security(): t.Security {
    return this.#endpoint.security ?? { protocol: "PLAINTEXT" };
  }

  /** Connection settings for KafkaJS and NestJS, with TLS and SASL: `new Kafka(kafka.clientConfig)`. */
  get clientConfig(): t.KafkaJsConfig {
    const { ca, username, password = "" } = this.security;
    const config: t.KafkaJsConfig = { brokers: this.brokers };
    if (ca) config.ssl = { ca: [ca] };
    if (username) config.sasl = { mechanism: "plain", username, password };
    return config;
  }

  /** Connection settings for clients based on librdkafka, such as @confluentinc/kafka-javascript. */
  get librdkafkaConfig(): Record<string, string> {
    const { protocol, ca, mechanism, username, password } = this.security;
    return fields({
      "bootstrap.servers": this.bootstrap,
      "security.protocol": protocol.toLowerCase(),
      "ssl.ca.pem": ca,
      "sasl.mechanisms": mechanism,
      "sasl.username": username,
      "sasl.password": password,
    }) as Record<string, string>;
  }

  /** Calls any route of the control API: `kafka.call("POST", "/topics/orders/compact")`. */
  async call<T = unknown>(method: string, path: string, body?: unknown): Promise<T> {
    await this.#holders.beforeCall();
    return await this.#send<T>(method, path, body);
  }

  async #send<T>(method: string, path: string, body?: unknown): Promise<T> {
    const { server, root } = await this.#ready;
    return await server.call<T>(method, root + path, body);
  }

  async #get<T>(path: string, query: object): Promise<T> {
    return await this.call<T>("GET", `${path}?${new URLSearchParams(fields(query) as Record<string, string>)}`);
  }

  /**
   * Returns a hook for `beforeEach`. It calls `reset`, and adds the broker's report to a test that fails. What the file
   * has set up before its first test becomes the baseline.
   *
   * A subtest starts with its parent's records, and its own are removed after its hooks. Tests that overlap share one
   * reset, and fail if the broker's records change.
   */
  clean(...groups: string[]): () => Promise<void> {
    this.#holders.hooks.add("clean");
    return this.#beforeEach((context) => this.#holders.take(context, this.#steps(groups)));
  }

  #steps(groups: string[]): Steps {
    let ofParent: t.Baseline | undefined;
    return {
      records: async () => (this.#stopped ? undefined : (await this.call<Digest>("GET", "/digest")).records),
      reset: async () => {
        const isFirst = (await this.#ready).pristine;
        if (isFirst && this.#baselines.length === 0) await this.#save("user");
        return await this.#reset(isFirst && groups.length === 0 ? "data" : "consumers", groups);
      },
      beginSubtest: async () => {
        const records = await this.#reset("data", []); // first, because a snapshot needs all brokers
        ofParent = await this.#save("subtest");
        return records;
      },
      endSubtest: async () => {
        if (!this.#stopped) await this.#reset("consumers", groups).finally(() => ofParent?.remove());
      },
    };
  }

  /** Like `clean`, but without the reset: the tests share their data, and still get the report and their scenario. */
  keepData(): () => Promise<void> {
    this.#holders.hooks.add("keepData");
    return this.#beforeEach(async () => {});
  }

  #beforeEach(prepare: (context: unknown) => Promise<void>): () => Promise<void> {
    const name = scenarioOfRun();
    const watched = name !== "" || failsOnWarnings();
    if (watched) {
      collectingJest()?.afterEach(() => this.#finishScenario(), scenarioMillis);
      collectingJest()?.afterAll(printSummary);
    }
    const begin = async (context: unknown): Promise<void> => {
      markSequentialInJest();
      reportOnFailure(context, () => this.report());
      if (watched) afterTest(context, () => this.#finishScenario(context));
      await prepare(context);
      if (name) await this.call("POST", "/scenarios", { name, deferred: true });
    };
    // The hook declares no parameter: Jest would treat one as a callback, and Vitest as a request for fixtures.
    return function () {
      return begin(arguments[0]);
    };
  }

  /**
   * Resets the broker to its initial state, or to the latest `baseline`. In a subtest, that removes the parent's
   * records too. Running consumers get each new record once. Also waits for the members of `groups` to rejoin.
   */
  async reset({ groups = [], timeout }: { groups?: string[] } & t.Timeout = {}): Promise<void> {
    await this.#holders.beforeCall();
    await this.#holders.checkReset();
    const ofUser = this.#baselines.filter((each) => each.by === "user" && !each.removed);
    await this.#reset("consumers", groups, timeout, ofUser);
  }

  /** Returns to the last of the baselines, and resolves to the digest of the records that are left. */
  async #reset(
    what: "consumers" | "data",
    groups: string[],
    timeout?: t.Duration,
    baselines: Saved[] = this.#baselines,
  ): Promise<string> {
    const endpoint = await this.#ready;
    endpoint.pristine = false;
    this.#reports.length = 0;
    const snapshot = baselines.at(-1)?.name;
    const keep = endpoint.options.keepOffsets ? [what, "offsets"] : [what];
    const request = fields({ keep, snapshot, topics: endpoint.topics, groups, timeout });
    const { digest } = await this.#send<{ digest: Digest }>("POST", "/reset", request);
    await this.#send("DELETE", "/requests");
    return digest.records;
  }

  /** Makes resets return to the current data, until the result is removed or disposed of. */
  async baseline(): Promise<t.Baseline> {
    await this.#holders.beforeCall();
    return await this.#save("user");
  }

  async #save(by: Saved["by"]): Promise<t.Baseline> {
    const baseline = { name: `baseline-${this.#baselines.length}`, by, removed: false };
    await this.#send("PUT", `/snapshots/${baseline.name}`);
    this.#baselines.push(baseline);
    const remove = async (): Promise<void> => {
      baseline.removed = true;
      while (this.#baselines.at(-1)?.removed) await this.#send("DELETE", `/snapshots/${this.#baselines.pop()?.name}`);
    };
    return { remove, [Symbol.asyncDispose]: remove };
  }

  /** Creates a topic, unless it exists. */
  async createTopic(name: string, options: t.TopicOptions = {}): Promise<void> {
    await this.call("POST", "/topics", { name, ...options });
  }

  /** Produces a record for each value. */
  async produce(topic: string, ...values: t.Data[]): Promise<void> {
    await this.produceRecords(topic, values.map((value) => ({ value })));
  }

  /** Produces records with keys, headers, partitions or schemas. */
  async produceRecords(topic: string, records: t.NewRecord[]): Promise<void> {
    if (records.length > 0) await this.call("POST", `/topics/${part(topic)}/records`, records.map(newRecordJson));
  }

  /** Waits until there are `count` committed records, and returns all of them, up to 10,000. */
  async records(topic: string, count = 0, filter: t.RecordFilter = {}): Promise<t.KafkaRecord[]> {
    const query = { count, limit: maxRecords, ...filter };
    return (await this.#get<RecordJson[]>(`/topics/${part(topic)}/records`, query)).map(recordOf);
  }

  /** Waits until all conditions hold at once: `kafka.wait({ group: "billing", state: "Stable", members: 2 })`. */
  async wait(condition: t.Condition & t.Timeout & { all?: t.Condition[] }): Promise<void> {
    await this.call("POST", "/wait", fields(condition));
  }

  /** Waits until a group's lag is 0. */
  async caughtUp(group: string, options: { topic?: string } & t.Timeout = {}): Promise<void> {
    await this.wait({ group, lag: 0, ...options });
  }

  /** Describes a group: its members, their assignments, and its offsets and lag. */
  async group(group: string): Promise<t.Group> {
    return await this.call<t.Group>("GET", `/groups/${part(group)}`);
  }

  /** Removes a member, by member ID or client ID, or all members, as if their sessions had timed out. */
  async evict(group: string, member?: string): Promise<void> {
    await this.call("POST", `/groups/${part(group)}/evict`, { member });
  }

  /** Makes requests fail from now on, until the fault is disposed of or the next reset. */
  async fail(rule: t.Rule): Promise<t.Fault> {
    const { id } = await this.call<{ id: number }>("POST", "/faults", fields(rule));
    let finalHits: number | undefined;
    const all = (): Promise<{ id: number; hits: number }[]> => this.call("GET", "/faults");
    const hits = async (): Promise<number> => finalHits ?? (await all()).find((fault) => fault.id === id)?.hits ?? 0;
    const remove = async (): Promise<void> => {
      finalHits = await hits();
      await this.call("DELETE", `/faults/${id}`);
    };
    const wait = async (count = 1, options: t.Timeout = {}): Promise<void> => {
      await this.call("POST", "/wait", fields({ fault: id, hits: count, ...options }));
    };
    return { hits, wait, remove, [Symbol.asyncDispose]: remove };
  }

  /** Starts a scenario, which lasts until the next one or the next reset. */
  async startScenario(scenario: t.ScenarioName | t.Scenario): Promise<void> {
    await this.call("POST", "/scenarios", scenarioOf(scenario));
  }

  /**
   * Registers a test for each scenario, named "TITLE [SCENARIO]": `kafka.eachScenario(test, "bills once", body)`. The
   * default is all scenarios except rejected-batch, after which a correct service may stop.
   */
  eachScenario(
    test: t.RegisterTest,
    title: string,
    body: (context: never) => unknown,
    scenarios: (t.ScenarioName | t.Scenario)[] = ["redelivery", "rebalance", "offset-gaps", "late-partition"],
  ): void {
    for (const scenario of scenarios.map(scenarioOf)) {
      const run = async (context: unknown): Promise<void> => {
        await this.startScenario(scenario);
        try {
          await body(context as never);
          await this.#finishScenario(context);
        } finally {
          await this.call("DELETE", "/scenarios").catch(() => {}); // the test's own failure matters more
        }
      };
      // As in `clean`, the function declares no parameter.
      const withContext = function (): Promise<void> {
        return run(arguments[0]);
      };
      test(`${title} [${scenario.name}]`, withContext, scenarioMillis);
    }
  }

  /** Exempts the running test from the scenario that KBROKER_SCENARIO names. Call it before the test produces. */
  async noScenario(): Promise<void> {
    await this.call("DELETE", "/scenarios");
  }

  /**
   * Lets the current scenario run to its end, and reports the test's warnings. This happens by itself after a test that
   * has a scenario. Call it earlier if the service has stopped by then.
   */
  async finishScenario(): Promise<void> {
    await this.#finishScenario();
  }

  async #finishScenario(context?: unknown): Promise<void> {
    if (!this.#stopped) recordOutcome(context, await this.call<Outcome>("POST", "/scenarios/finish"));
  }

  /** The scenarios since the last reset, and whether each took effect. */
  async scenarios(): Promise<t.ScenarioState[]> {
    return await this.call<t.ScenarioState[]>("GET", "/scenarios");
  }

  /** The probable mistakes of clients since the last reset. The report has them too. */
  async warnings(): Promise<t.ClientWarning[]> {
    return (await this.call<{ warnings: t.ClientWarning[] }>("GET", "/warnings")).warnings;
  }

  /** Counts the requests since the last reset or `clearRequests`, waiting until there are `atLeast`. */
  async countRequests(which: t.Requests & t.Timeout & { atLeast?: number } = {}): Promise<number> {
    return (await this.#get<{ count: number }>("/requests/count", which)).count;
  }

  /** Clears the request log, so that counts start at 0. */
  async clearRequests(): Promise<void> {
    await this.call("DELETE", "/requests");
  }

  /** Moves the broker's clock forward. All expired timers have fired when this resolves. */
  async advance(by: t.Duration): Promise<t.Due> {
    return (await this.call<{ due: t.Due }>("POST", "/clock", fields({ advance: by }))).due;
  }

  /** Stops the broker's clock, so that only `advance` moves it, until the result is disposed of. */
  async frozen(): Promise<t.FrozenClock> {
    await this.call("POST", "/clock", { freeze: true });
    const reset = async (): Promise<void> => {
      await this.call("POST", "/clock", { reset: true });
    };
    return { advance: (by) => this.advance(by), reset, [Symbol.asyncDispose]: reset };
  }

  /** Registers a schema, and returns its ID. */
  async registerSchema(
    subject: string,
    schema: string | object,
    schemaType: "AVRO" | "PROTOBUF" | "JSON" = "AVRO",
  ): Promise<number> {
    await this.#holders.beforeCall();
    const endpoint = await this.#ready;
    const body = { schemaType, schema: typeof schema === "string" ? schema : JSON.stringify(schema) };
    const path = `${registryPath(endpoint)}/subjects/${part(subject)}/versions`;
    return (await endpoint.server.call<{ id: number }>("POST", path, body)).id;
  }

  /** Starts a separate cluster. `security` and `kafkaVersion` default to this one's. */
  async cluster(options: t.ClusterOptions = {}): Promise<Kafka> {
    const { server, options: inherited } = await this.#ready;
    const reports = this.#reports;
    const endpoint = await startCluster(server, { ...inherited, ...options });
    const stop = async (): Promise<void> => {
      // The test's outcome is known only after the cluster has stopped, so save its report now.
      reports.push(`cluster at ${endpoint.bootstrap}:\n${await cluster.report()}`);
      if (reports.length > maxReports) reports.shift();
      await endpoint.stop();
    };
    const cluster = new Kafka(Promise.resolve({ ...endpoint, stop }), endpoint);
    return cluster;
  }

  /** The ID of the broker that leads a partition. */
  async leader(topic: string, partition = 0): Promise<number> {
    const { partitions } = await this.call<{ partitions: { leader: number }[] }>("GET", `/topics/${part(topic)}`);
    const found = partitions[partition];
    if (!found) throw new RangeError(`topic ${topic} has no partition ${partition}`);
    return found.leader;
  }

  /** Crashes, stops, pauses or disconnects a broker, or undoes that. */
  async broker(id: number, action: t.BrokerAction): Promise<void> {
    await this.call("POST", `/brokers/${id}/${action}`);
  }

  /** Topics, consumer lag, closed connections, faults and the last requests, for a failed test. */
  async report(): Promise<string> {
    try {
      return [(await this.call<{ text: string }>("GET", "/report")).text, ...this.#reports].join("\n");
    } catch (error) {
      return `no report: ${String(error)}`; // the test's own failure matters more
    }
  }

  /** Stops what `startKbroker` or `cluster` has started. It also stops when this process exits. */
  async stop(): Promise<void> {
    this.#stopped ??= this.#ready.then((endpoint) => endpoint.stop());
    await this.#stopped;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}

function scenarioOf(given: t.ScenarioName | t.Scenario): t.Scenario {
  return typeof given === "string" ? { name: given } : given;
}

function registryPath({ root }: Endpoint): string {
  return `${root === "/v1" ? "" : root}/registry`;
}
