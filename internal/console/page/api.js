// HTTP calls to the broker.

/** @typedef {Record<string, string | string[] | number | null | undefined>} Query */
/** @template T @typedef {{rows: T[], total: number, skip: number, problems?: string[]}} List */

/** The timeout of a call. The broker's own timeout is 30 seconds. */
const callMillis = 40_000;

/** A call that failed. Its status is 0 if the broker is unreachable or not ready. */
export class Failure extends Error {
  /** @param {string} message @param {number} status @param {boolean} lost The broker may have run the call. */
  constructor(message, status, lost) {
    super(message);
    this.status = status;
    this.lost = lost;
  }
}

/** A message as a sentence. A leading name, such as orders-0, keeps its case. @param {unknown} problem */
export function reason(problem) {
  const text = problem instanceof Error ? problem.message : String(problem);
  return text.replace(/^[a-z](?=[a-z']*(?:,? |$))/, (first) => first.toUpperCase());
}

/** @param {unknown} problem */
export const isUnavailable = (problem) => problem instanceof Failure && problem.status === 0;

/**
 * Appends the parameters that have a value. An array becomes a repeated parameter.
 * @param {string} path @param {Query} query
 */
export function withQuery(path, query) {
  const given = Object.entries(query).flatMap(([name, values]) =>
    [values].flat().flatMap((value) => (value || value === 0 ? [[name, String(value)]] : [])),
  );
  return given.length ? `${path}?${new URLSearchParams(given)}` : path;
}

/** The absolute URL of a path on the broker, without any credentials from the page's URL. @param {string} path */
export const address = (path) => new URL(path, location.origin + location.pathname).href;

/**
 * @param {string} method @param {string} path Relative to the broker's root URL. @param {unknown} [body]
 * @param {{signal?: AbortSignal, parse?: (text: string) => unknown}} options
 * @returns {Promise<any>} The parsed JSON response. The caller declares its type.
 */
export async function call(method, path, body, { signal, parse = JSON.parse } = {}) {
  let response, text;
  try {
    response = await fetch(address(path), {
      method,
      body: body === undefined ? undefined : JSON.stringify(body),
      headers: method === "GET" ? {} : { "Content-Type": "application/json" },
      signal: AbortSignal.any([AbortSignal.timeout(callMillis), ...(signal ? [signal] : [])]),
    });
    text = await response.text();
  } catch {
    throw new Failure("the broker is not responding", 0, method !== "GET");
  }
  if (response.ok) return text ? parse(text) : {};
  let lost = false;
  try {
    const problem = JSON.parse(text);
    text = problem.error ?? problem.message ?? text;
  } catch {
    // A body that isn't JSON is the error message itself, except with the statuses that a proxy sends.
    lost = response.status === 502 || response.status === 504;
  }
  const status = lost || response.status === 503 ? 0 : response.status;
  throw new Failure(text.trim().slice(0, 2000) || response.statusText, status, lost && method !== "GET");
}

/** @param {string} path Below /ui/api. @param {Query} query @param {AbortSignal} [signal] */
export const get = (path, query = {}, signal) => call("GET", withQuery(`ui/api/${path}`, query), undefined, { signal });

/** @param {string} path Below /ui/api. @param {Query} query @param {unknown} body @param {AbortSignal} [signal] */
export const post = (path, query, body, signal) => call("POST", withQuery(`ui/api/${path}`, query), body, { signal });

/** @param {string} path Below /ui/api. @param {Query} query */
export const remove = (path, query) => call("DELETE", withQuery(`ui/api/${path}`, query));
