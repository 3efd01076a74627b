// Sends a Server's requests from a worker thread. Mocks such as nock and MSW replace fetch, node:http and even sockets,
// and tests fake timers, but only in their own thread.
import * as http from "node:http";
import * as https from "node:https";
import { text } from "node:stream/consumers";
import { parentPort, type MessagePort } from "node:worker_threads";

export interface Request {
  method: string;
  url: string;
  auth: string | undefined;
  content: string;
  /** Whether to reply when the response starts, and to keep its connection until the broker closes it. */
  hold: boolean;
  replyTo: MessagePort;
}

export interface Response {
  status: number;
  content: string;
}

export type Reply = Response | { failure: string };

/** How long a response may take. The broker itself times out each wait, after at most an hour. */
const responseMillis = 3_660_000;

async function send({ method, url, auth, content, hold }: Request): Promise<Response> {
  const headers = { "Content-Type": "application/json", "Content-Length": Buffer.byteLength(content) };
  const options = { method, headers, auth, agent: false, timeout: responseMillis };
  const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
    const request = (url.startsWith("https:") ? https : http).request(url, options, resolve);
    request.on("timeout", () => request.destroy(new Error("timed out")));
    request.on("error", reject).end(content);
  });
  if (hold) response.on("error", () => {}).resume().socket.setTimeout(0);
  return { status: response.statusCode ?? 0, content: hold ? "" : await text(response) };
}

// After null, the thread ends with its last connection.
parentPort?.on("message", async (request: Request | null) => {
  if (!request) return parentPort?.close();
  const failed = (error: NodeJS.ErrnoException): Reply => ({ failure: error.message || String(error.code) });
  request.replyTo.postMessage(await send(request).catch(failed));
});
