// Requests to the broker's HTTP port.
import { AssertionError } from "node:assert";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { MessageChannel, Worker } from "node:worker_threads";
import type { Reply, Request, Response } from "./http_worker";

/** The worker gets no module loaders, so under Yarn PnP it couldn't open its own file. */
const workerSource = readFileSync(join(__dirname, "http_worker.js"), "utf8");

export class Server {
  readonly url: string;
  readonly urlWithCredentials: string;
  readonly host: string;
  readonly #credentials: string | undefined;
  #worker: Worker | undefined;

  constructor(given: string) {
    const whole = given.includes("://") ? given.trim() : `http://${given.trim()}`;
    if (!/^https?:/i.test(whole) || !URL.canParse(whole)) {
      throw new Error("the broker URL must point to its HTTP port, such as http://localhost:9644");
    }
    const url = new URL(whole);
    this.url = url.origin + url.pathname.replace(/(\/v1)?\/*$/, "");
    this.urlWithCredentials = url.username ? this.url.replace("//", `//${url.username}:${url.password}@`) : this.url;
    this.host = url.hostname;
    this.#credentials = url.username ? decodeURIComponent(`${url.username}:${url.password}`) : undefined;
  }

  /** Sends a request on a connection of its own. Only a pending reply keeps the process alive. */
  async #send(method: string, path: string, options: Pick<Request, "content" | "hold">): Promise<Response> {
    const worker = (this.#worker ??= startWorker());
    const { port1: replies, port2: replyTo } = new MessageChannel();
    const request: Request = { method, url: this.url + path, auth: this.#credentials, replyTo, ...options };
    const reply = await new Promise<Reply>((resolve) => {
      replies.once("message", resolve).once("close", () => resolve({ failure: "the worker thread has exited" }));
      worker.postMessage(request, [replyTo]);
    });
    replies.close();
    if ("failure" in reply) throw new Error(`failed to reach kbroker at ${this.url}: ${reply.failure}`);
    return reply;
  }

  /** Opens a response that lasts until the broker ends it, or this process exits. */
  async hold(path: string): Promise<void> {
    await this.#send("GET", path, { content: "", hold: true });
  }

  /** Lets the worker thread end. A later call starts another. */
  release(): void {
    this.#worker?.postMessage(null);
    this.#worker = undefined;
  }

  async call<T>(method: string, path: string, body?: unknown): Promise<T> {
    const { status, content } = await this.#send(method, path, { content: JSON.stringify(body) ?? "", hold: false });
    let result: T & { error?: string; message?: string; allowed?: string[] };
    try {
      result = JSON.parse(content);
    } catch {
      throw rejection(`${method} ${this.url}${path}: ${status} ${content.trim().slice(0, 300)}`);
    }
    if (status < 300) return result;
    const allowed = result.allowed?.length ? ` (valid values: ${result.allowed.join(", ")})` : "";
    throw rejection((result.error ?? result.message ?? content) + allowed);
  }
}

function startWorker(): Worker {
  // Options such as --require could load the mocks in the worker too.
  const worker = new Worker(workerSource, { eval: true, execArgv: [], env: { ...process.env, NODE_OPTIONS: "" } });
  worker.unref();
  return worker;
}

export function rejection(message: string): AssertionError {
  return new AssertionError({ message, operator: "fail", stackStartFn: rejection });
}
