// Values in the format of the control API.
import { isUint8Array } from "node:util/types";
import { rejection } from "./server";
import type { Data, KafkaRecord, NewRecord } from "./types";

type Bytes = string | { base64: string } | null;

export interface RecordJson {
  partition: number;
  offset: number;
  timestamp: string;
  key?: Bytes;
  value?: Bytes;
  headers?: { key: string; value?: Bytes }[];
  decodedValue?: { json?: unknown; error?: string };
}

const durations = new Set(["advance", "delay", "jitter", "throttle", "timeout"]);

/** Omits undefined values, and adds the unit to durations. */
export function fields(named: object): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(named)
      .filter(([, value]) => value !== undefined)
      .map(([name, value]) => [name, durations.has(name) && typeof value === "number" ? `${value}ms` : value]),
  );
}

/** Parses NAME:PARTITIONS:REPLICAS:POLICY, as the flag --topic does. */
export function topicJson(text: string): object {
  const [name, partitions, replicas, policy] = text.split(":");
  if (!/^\d*$/.test(`${partitions ?? ""}${replicas ?? ""}`)) throw new Error(`invalid topic ${text}: it must be NAME or NAME:PARTITIONS`);
  const config = policy ? { "cleanup.policy": policy } : {};
  return { name, partitions: Number(partitions ?? 0), replicas: Number(replicas ?? 0), config };
}

function dataJson(data: Data | undefined): Bytes {
  if (isUint8Array(data)) return { base64: Buffer.from(data).toString("base64") }; // instanceof fails under Jest
  return data === undefined || data === null ? null : typeof data === "string" ? data : JSON.stringify(data);
}

export function newRecordJson({ key, value, headers = {}, partition, schema }: NewRecord): object {
  const list = Object.entries(headers).map(([name, data]) => ({ key: name, value: dataJson(data) }));
  return { key: dataJson(key), value: dataJson(value), headers: list, partition, valueSchema: schema };
}

function bufferOf(given: Bytes | undefined): Buffer | null {
  if (given === undefined || given === null) return null;
  return typeof given === "string" ? Buffer.from(given) : Buffer.from(given.base64, "base64");
}

export function recordOf(given: RecordJson): KafkaRecord {
  const value = bufferOf(given.value);
  const text = value?.toString() ?? null;
  return {
    partition: given.partition,
    offset: given.offset,
    timestamp: new Date(given.timestamp),
    key: bufferOf(given.key),
    value,
    text,
    headers: (given.headers ?? []).map((header) => ({ key: header.key, value: bufferOf(header.value) })),
    json<T>(): T {
      if (given.decodedValue?.error) throw rejection(given.decodedValue.error);
      return given.decodedValue ? (given.decodedValue.json as T) : JSON.parse(text ?? "null");
    },
  };
}
