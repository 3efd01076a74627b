// Who is connected, and who writes how much: all clients, or a topic's producers.

import { get } from "./api.js";
import { badge, h, muted, patch } from "./dom.js";
import { bytes, count, duration, number } from "./format.js";
import { pagedTable, searchField } from "./lists.js";
import { about, href, link } from "./page.js";

/** @typedef {import("./page.js").Page} Page */
/** @typedef {{producedBytes: number, fetchedBytes: number}} Bytes */
/**
 * @typedef {Bytes & {principal: string, clientId: string, host: string, software: {name: string, version: string}[],
 *   connections: number, idleMillis: number, topics: (Bytes & {topic: string})[], moreTopics?: number, otherTopics?:
 *   Bytes, throttleMillis?: number, failure?: string, failedMillis: number}} Client
 */
/** @typedef {import("./lists.js").Column<Client>} Column */

/** Each refresh asks every broker for all of its clients. */
const refreshMillis = 5000;

/** @param {number} millis */
const ago = (millis) => (millis < 1000 ? "just now" : `${duration(Math.round(millis / 1000) * 1000)} ago`);

/** @param {number} n */
const traffic = (n) => (n > 0 ? bytes(n) : muted("0 B"));

/** @param {Client} c */
function identity(c) {
  const id = h("span", "name", c.clientId || muted("(no ID)"));
  const requests = href("requests", undefined, { client: c.clientId, polls: 1 });
  return [
    about.tests && c.clientId ? h("a", { href: requests, title: "Requests from this client" }, id) : id,
    c.throttleMillis && badge(`throttled ${duration(c.throttleMillis)}`, "warn"),
    h("small", {}, `${c.principal} from ${c.host}`),
    c.failure && h("small", {}, badge(ago(c.failedMillis), "bad"), c.failure),
  ];
}

/** @param {Bytes} b */
const directions = (b) =>
  [b.producedBytes && `${bytes(b.producedBytes)} produced`, b.fetchedBytes && `${bytes(b.fetchedBytes)} fetched`]
    .filter(Boolean)
    .join(", ");

/** The totals have their own columns, so a client with only one topic needs no bytes here. @param {Client} c */
function topics(c) {
  const several = c.topics.length > 1 || c.otherTopics;
  return [
    ...c.topics.map((t) => h("div", {}, link("topics", t.topic), several && h("small", {}, directions(t)))),
    c.moreTopics && h("small", {}, `and ${count(c.moreTopics, "more topic")}`),
    c.otherTopics && h("small", {}, `other topics: ${directions(c.otherTopics)}`),
  ];
}

/** @type {Record<string, Column>} */
const column = {
  client: { head: "Client", look: "wrap", cell: identity },
  software: {
    head: "Software",
    look: "l wrap minor",
    cell: (c) =>
      c.software.length === 0 ? muted("not named") : c.software.map((s) => h("div", {}, s.name, " ", muted(s.version))),
  },
  topics: { head: "Topics", look: "l wrap minor", cell: topics },
  produced: { head: "Produced", look: "num s", cell: (c) => traffic(c.producedBytes) },
  fetched: { head: "Fetched", look: "num s minor", cell: (c) => traffic(c.fetchedBytes) },
  connections: {
    head: "Connections",
    look: "num m minor",
    cell: (c) => [c.connections ? number(c.connections) : muted("none"), h("small", {}, `seen ${ago(c.idleMillis)}`)],
  },
};

/** @param {Page} page @param {string} label @param {Column[]} columns @param {string} empty @param {string} [topic] */
function clientList(page, label, columns, empty, topic) {
  const list = h("div", "card");
  page.load(
    ["q", "skip"],
    async (signal) => {
      /** @type {import("./api.js").List<Client>} */
      const found = await get(topic ? "topic/producers" : "clients", { topic, ...page.pick("q", "skip") }, signal);
      /** @param {Client} c */
      const key = (c) => JSON.stringify([c.principal, c.clientId, c.host]);
      const table = { label, key, columns, empty: page.get("q") ? "No client matches." : empty };
      patch(list, pagedTable(page, table, found));
    },
    refreshMillis,
  );
  return [
    h(
      "div",
      "filters",
      searchField(page, `Search ${label.toLowerCase()}`),
      muted("Bytes and throttling are those of about the last minute."),
    ),
    list,
  ];
}

/** @param {Page} page */
export function show(page) {
  page.show({ title: "Clients" }, clientList(page, "Clients", Object.values(column), "No client has connected."));
}

/** @param {Page} page @param {string} topic */
export const producerList = (page, topic) =>
  clientList(
    page,
    "Producers",
    [column.client, column.software, column.produced, column.connections],
    "No client has produced to this topic in the last minute.",
    topic,
  );
