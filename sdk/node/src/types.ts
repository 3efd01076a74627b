// Argument and result types. The names are those of the control API.
import type { Agent } from "node:https";

/** Milliseconds, or text such as "45s" and "7d". */
export type Duration = number | string;

/** A key or value: bytes and text are written as they are, null is null, and anything else becomes JSON. */
export type Data = Uint8Array | string | object | number | boolean | null;

export interface Timeout {
  /** How long to wait; 10 seconds by default. */
  timeout?: Duration;
}

export type SecurityProtocol = "PLAINTEXT" | "SSL" | "SASL_PLAINTEXT" | "SASL_SSL";

export interface BrokerOptions {
  /** Enables TLS, SASL or both, with a generated certificate and user. See `clientConfig`. */
  security?: SecurityProtocol;
  /** The Kafka release to behave as, such as "3.6". */
  kafkaVersion?: string;
  /** Makes the partitions that a reset empties continue at their old end offsets, for readers without a group. */
  keepOffsets?: boolean;
}

export interface StartOptions extends BrokerOptions {
  /** Topics that exist at the start and after each reset, such as "orders" or "orders:3". */
  topics?: string[];
  /** Flags for kbroker, such as ["--set", "num.partitions=3"]. */
  flags?: string[];
  /** A file that declares topics, records, schemas and ACLs. Each reset returns to them. */
  setup?: string;
}

export interface ClusterOptions extends BrokerOptions {
  brokers?: number;
  /** Such as "orders" or "orders:3". */
  topics?: string[];
  /** Applies the setup file of the broker that hosts the cluster. */
  setup?: boolean;
  /** Kafka broker properties. */
  config?: Record<string, string>;
}

/** The TLS and SASL settings for clients. */
export interface Security {
  protocol: SecurityProtocol;
  /** The path of the CA certificate. */
  caFile?: string;
  /** The same certificate in PEM format. */
  ca?: string;
  mechanism?: string;
  username?: string;
  password?: string;
  /** The HTTPS port of the schema registry. Use `registryUrl`. */
  registryPort?: number;
}

export interface RegistryConfig {
  host: string;
  /** Trusts the generated CA. */
  agent?: Agent;
}

export interface KafkaJsConfig {
  brokers: string[];
  ssl?: { ca: string[] };
  sasl?: { mechanism: "plain"; username: string; password: string };
}

/** The data that resets return to. */
export interface Baseline extends AsyncDisposable {
  /** Makes resets return to the previous baseline. */
  remove(): Promise<void>;
}

export interface TopicOptions {
  partitions?: number;
  replicas?: number;
  config?: Record<string, string>;
}

export interface NewRecord {
  key?: Data;
  value: Data;
  headers?: Record<string, Data>;
  partition?: number;
  /** A subject: the value is encoded by its latest schema. */
  schema?: string;
}

export interface RecordFilter extends Timeout {
  key?: string;
  contains?: string;
  partition?: number;
  /** "start", an offset, or -5 for the last five of each partition. */
  from?: string | number;
  /** The default and the maximum are 10,000. */
  limit?: number;
}

export interface KafkaRecord {
  partition: number;
  offset: number;
  timestamp: Date;
  key: Buffer | null;
  value: Buffer | null;
  /** The value as text. */
  text: string | null;
  headers: { key: string; value: Buffer | null }[];
  /** The value as JSON. Avro and Protobuf values are decoded with their schema. */
  json<T = unknown>(): T;
}

export type GroupState =
  | "Stable"
  | "Empty"
  | "Dead"
  | "PreparingRebalance"
  | "CompletingRebalance"
  | "Assigning"
  | "Reconciling"
  | "NotReady";

/** What to wait for. All conditions must hold at the same time. */
export interface Condition {
  topic?: string;
  partition?: number;
  records?: number;
  endOffset?: number;
  group?: string;
  state?: GroupState;
  members?: number;
  assigned?: number;
  /** The members know where to start in their partitions. */
  positions?: boolean;
  lag?: number;
  committed?: number;
  client?: string;
}

export interface Group {
  id: string;
  state: GroupState | "Unknown";
  members: { id: string; clientId: string; host: string; partitions: Record<string, number[]> }[];
  partitions: { topic: string; partition: number; committed: number; endOffset: number; lag: number }[];
  lag: number;
}

/** Selects requests. */
export interface Requests {
  api?: string;
  topic?: string;
  partition?: number;
  group?: string;
  transactionalId?: string;
  clientId?: string;
  broker?: number;
  error?: string;
}

/** Which requests fail, and how. */
export interface Rule extends Requests {
  version?: number;
  /** Only requests with such a record. */
  key?: string;
  value?: string;
  contains?: string;
  headers?: { key: string; value?: string }[];
  /** How many requests the fault hits; 1 by default, 0 means all. */
  times?: number;
  skip?: number;
  probability?: number;
  seed?: number;
  delay?: Duration;
  jitter?: Duration;
  /** Bytes per second. */
  bandwidth?: number;
  throttle?: Duration;
  close?: "before" | "after";
  noAnswer?: boolean;
  observe?: boolean;
}

/** The events that a clock advance triggered. */
export interface Due {
  summary: string;
  membersExpired: number;
  rebalances: number;
  transactionsAborted: number;
  locksEnded: number;
  segmentsDeleted: number;
  logsCompacted: number;
  offsetsExpired: number;
  groupsExpired: number;
  producersExpired: number;
  transactionalIdsExpired: number;
  tokensExpired: number;
}

export interface Fault extends AsyncDisposable {
  /** How many requests the fault has hit. After `remove`, the final count. */
  hits(): Promise<number>;
  /** Waits until the fault has hit this many requests. */
  wait(hits?: number, options?: Timeout): Promise<void>;
  remove(): Promise<void>;
}

export interface FrozenClock extends AsyncDisposable {
  advance(by: Duration): Promise<Due>;
  /** Restarts the clock at the system time. */
  reset(): Promise<void>;
}

export type BrokerAction = "kill" | "stop" | "start" | "pause" | "resume" | "cutoff" | "connect";

/** A situation that Kafka produces in production. */
export type ScenarioName = "redelivery" | "rebalance" | "offset-gaps" | "late-partition" | "rejected-batch";

export interface Scenario {
  name: ScenarioName;
  /** Narrows the scenario to this consumer group. */
  group?: string;
  /** Narrows the scenario to this topic. */
  topic?: string;
  /** Makes offset-gaps write an aborted copy before each record of `produce`. */
  aborted?: boolean;
}

export interface ScenarioState extends Scenario {
  tookEffect: boolean;
  inProgress: boolean;
  ended: boolean;
  /** What has happened, or what the scenario is waiting for. */
  summary: string;
  evidence: { what: string; topic: string; partition: number; firstOffset: number; lastOffset: number }[];
}

/** The function `test` of node:test, Jest or Vitest. */
export type RegisterTest = (name: string, body: () => Promise<void>, timeoutMillis: number) => unknown;

/** A probable mistake of a client. */
export interface ClientWarning {
  kind: string;
  /** What happened. */
  message: string;
  /** What to change. */
  advice: string;
}
