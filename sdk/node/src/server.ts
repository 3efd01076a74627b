// Requests to the broker's HTTP port. Unlike fetch, node:http needs no timers, which tests may have faked.
import { AssertionError } from "node:assert";
import * as http from "node:http";
import * as https from "node:https";
import { text } from "node:stream/consumers";

/** How long a response may take. The broker itself times out each wait, after at most an hour. */
const responseMillis = 3_660_000;

export class Server {
  readonly url: string;
  readonly urlWithCredentials: string;
  readonly host: string;
  readonly #credentials: string | undefined;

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

  /** Sends a request on a connection of its own. */
  open(method: string, path: string, body?: unknown): Promise<http.IncomingMessage> {
    const content = body === undefined ? "" : JSON.stringify(body);
    const headers = { "Content-Type": "application/json", "Content-Length": Buffer.byteLength(content) };
    const options = { method, headers, auth: this.#credentials, agent: false, timeout: responseMillis };
    return new Promise((resolve, reject) => {
      const request = (this.url.startsWith("https:") ? https : http).request(this.url + path, options, resolve);
      request.on("timeout", () => request.destroy(new Error("timed out")));
      request.on("error", (cause: NodeJS.ErrnoException) => {
        reject(new Error(`failed to reach kbroker at ${this.url}: ${cause.message || cause.code}`, { cause }));
      });
      request.end(content);
    });
  }

  async call<T>(method: string, path: string, body?: unknown): Promise<T> {
    const response = await this.open(method, path, body);
    const content = await text(response);
    let result: T & { error?: string; message?: string; allowed?: string[] };
    try {
      result = JSON.parse(content);
    } catch {
      throw rejection(`${method} ${this.url}${path}: ${response.statusCode} ${content.trim().slice(0, 300)}`);
    }
    if ((response.statusCode ?? 0) < 300) return result;
    const allowed = result.allowed?.length ? ` (valid values: ${result.allowed.join(", ")})` : "";
    throw rejection((result.error ?? result.message ?? content) + allowed);
  }
}

export function rejection(message: string): AssertionError {
  return new AssertionError({ message, operator: "fail", stackStartFn: rejection });
}
