// The service that the examples test.
import { Kafka, logLevel, Partitioners, type Producer, type ProducerConfig } from "kafkajs";

export function client(brokers: string[], clientId: string): Kafka {
  return new Kafka({ brokers, clientId, logLevel: logLevel.NOTHING, retry: { initialRetryTime: 20, retries: 12 } });
}

/** A producer that is connected, and disconnects when it is disposed of. */
export async function producer(kafka: Kafka, config: ProducerConfig = {}): Promise<Producer & AsyncDisposable> {
  const client = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, ...config });
  await client.connect();
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.disconnect() });
}

export interface Billing extends AsyncDisposable {
  total: number;
}

/** Totals the order amounts. Invalid orders go to orders.dlq. */
export async function startBilling(brokers: string[]): Promise<Billing> {
  const kafka = client(brokers, "billing");
  const rejects = await producer(kafka);
  // With these intervals it detects a rebalance quickly.
  const orders = kafka.consumer({ groupId: "billing", heartbeatInterval: 100, maxWaitTimeInMs: 50 });
  const billing: Billing = {
    total: 0,
    async [Symbol.asyncDispose]() {
      await orders.disconnect();
      await rejects.disconnect();
    },
  };
  await orders.connect();
  await orders.subscribe({ topic: "orders", fromBeginning: true });
  await orders.run({
    autoCommit: false, // auto-commit wouldn't retry a failed commit
    async eachMessage({ topic, partition, message: { offset, value } }) {
      try {
        billing.total += JSON.parse(String(value)).sum;
      } catch (error) {
        await rejects.send({ topic: "orders.dlq", messages: [{ value, headers: { reason: (error as Error).name } }] });
      }
      await orders.commitOffsets([{ topic, partition, offset: String(Number(offset) + 1) }]).catch(() => {
        // If a rebalance made the commit fail, the partition's new owner reads the order again.
      });
    },
  });
  return billing;
}
