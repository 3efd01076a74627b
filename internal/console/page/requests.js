// Client requests with their responses.

import { call, get, withQuery } from "./api.js";
import { jsonBlock } from "./code.js";
import { badge, button, facts, h, muted, notice, patch } from "./dom.js";
import { addFault, vocabulary } from "./faults.js";
import { feed, liveButton } from "./feed.js";
import { count, duration, moment, time } from "./format.js";
import { copy, select } from "./forms.js";
import { chip, filterBox, searchField, withPanel } from "./lists.js";
import { about, href, link } from "./page.js";

/** @typedef {import("./page.js").Page} Page */
/**
 * @typedef {{number: number, time: string, broker: number, api: string, version: number, clientId: string, software?:
 *   string, softwareVersion?: string, address: string, user?: string, took: number, unanswered?: string, errors?:
 *   string[], injected?: string, effects?: string[], pending?: boolean, topics: string[], groups: string[]}} Row
 */
/**
 * @typedef {Row & {request?: unknown, response?: unknown, explained: import("./faults.js").KafkaError[], about:
 *   string[]}} Opened
 */

const filters = ["q", "api", "client", "topic", "group", "failed", "polls"];

/** @type {Record<string, string>} */
const unanswered = {
  notWanted: "The client expected no response (acks=0).",
  closed: "The broker closed the connection without responding.",
  disconnected: "The connection closed before the broker sent a response.",
  withheld: "The broker processed the request, and never sent the response.",
  waiting: "The response hasn't been sent yet. It is held back, or an earlier one on the connection is.",
};

/** What a fault or scenario can do besides an error: a label, and an explanation. @type {Record<string, string[]>} */
const effects = {
  delay: ["injected delay", "A fault or scenario delayed the response."],
  throttle: ["injected throttle", "A fault throttled the client."],
  noAnswer: ["injected", "A fault withheld the response."],
  close: ["injected", "A fault or scenario closed the connection."],
  change: ["injected change", "A scenario changed the request or the response."],
};

/** How many rows the broker revises in one call. */
const revisedRows = 50;

const injected = "A fault or scenario injected this error.";

/** @param {Page} page */
export function show(page) {
  page.show({ title: "Requests" }, requestList(page));
}

/** @param {Page} page */
function requestList(page) {
  const api = select([["", "All APIs"]], "", "API");
  api.onchange = () => page.set({ api: api.value });
  vocabulary().then(
    ({ apis }) => {
      api.append(...apis.map((name) => h("option", {}, name)));
      page.watch(["api"], () => {
        api.value = page.get("api");
      });
    },
    () => {
      /* the list shows the error */
    },
  );
  const chips = h("div", "chips");
  const named = ["client", "topic", "group"];
  page.watch(named, () =>
    patch(
      chips,
      named
        .filter((name) => page.get(name))
        .map((name) => chip("filter", `${name}: ${page.get(name)}`, () => page.set({ [name]: "" }))),
    ),
  );
  const unrecorded = notice("", "");
  unrecorded.hidden = true;
  const list = feed(
    page,
    filters,
    "requests",
    () => ({
      label: "Requests",
      key: (r) => String(r.number),
      open: (r) => page.with({ request: r.number }),
      current: (r) => String(r.number) === page.get("request"),
      empty: filters.some((name) => page.get(name))
        ? "No request matches. New ones appear here as they arrive."
        : "No requests yet. They appear here as clients send them.",
      columns: [
        { head: "API", look: "api", cell: (r) => r.api },
        { head: "Time", look: "m minor time", cell: (r) => time(Date.parse(r.time)) },
        { head: "Client", look: "l minor", cell: (r) => r.clientId },
        {
          head: "Details",
          cell: (r) => [
            (r.errors ?? []).map((name) => badge(name, "bad")),
            r.unanswered === "closed" && badge("closed", "bad"),
            r.unanswered === "withheld" && badge("no response", "bad"),
            r.unanswered === "disconnected" && badge("disconnected"),
            r.unanswered === "waiting" && badge("waiting", "warn"),
            injectionLabels(r).map((label) => badge(label)),
            [...r.groups, ...r.topics].join(", "),
          ],
        },
        { head: "Duration", look: "num s minor", cell: (r) => muted(isAnswered(r) ? duration(r.took / 1e6) : "–") },
      ],
    }),
    () => source(page, unrecorded),
    "request",
  );
  return [
    h(
      "div",
      "filters",
      searchField(page, "Search requests and responses"),
      chips,
      api,
      filterBox(page, "failed", "Failed only"),
      filterBox(page, "polls", "Fetches and heartbeats"),
      liveButton(page),
    ),
    unrecorded,
    withPanel(page, "request", list, (id) => `Request ${id}`, requestPanel),
  ];
}

/** @param {Row} r */
const injectionLabels = (r) => [
  ...new Set([...(r.injected ? ["injected"] : []), ...(r.effects ?? []).map((name) => effects[name][0])]),
];

/** Whether the client has got what it expected: a response, or none for acks=0. @param {Row} r */
const isAnswered = (r) => !r.unanswered || r.unanswered === "notWanted";

/** Says which APIs' earlier requests are missing, if any. @param {HTMLElement} element @param {string[]} apis */
function explainUnrecorded(element, apis = []) {
  element.hidden = apis.length === 0;
  element.textContent =
    `Earlier ${new Intl.ListFormat("en").format(apis)} requests are not listed. ` +
    "To save CPU time, the broker records them only after this page is first opened.";
}

/** @param {Page} page @param {HTMLElement} unrecorded @returns {import("./feed.js").Source<Row>} */
function source(page, unrecorded) {
  /** @typedef {{rows: Row[], more: boolean, newest: number, session: string, unrecorded?: string[]}} Found */
  const query = page.pick(...filters);
  let [before, newest, more, session] = [0, 0, false, ""];
  /** @param {Found} found */
  const continueAfter = (found) => {
    more = found.more;
    before = found.rows.at(-1)?.number ?? before;
  };
  return {
    newestFirst: true,
    hasMore: () => more,
    status: (shown) => count(shown, "request"),
    async more(signal) {
      /** @type {Found} */
      const found = await get("requests", { ...query, before }, signal);
      if (!session) ({ newest, session } = found);
      explainUnrecorded(unrecorded, found.unrecorded);
      continueAfter(found);
      return found.rows;
    },
    async poll(signal) {
      /** @type {Found} */
      const found = await get("requests", { ...query, after: newest }, signal);
      return {
        rows: found.rows,
        gap: found.more,
        outdated: found.session !== session,
        take() {
          newest = found.newest;
          if (found.more) continueAfter(found);
        },
      };
    },
    async revise(rows, signal) {
      const pending = rows.filter((r) => r.pending && r.unanswered !== "withheld").slice(-revisedRows);
      if (pending.length === 0) return;
      /** @type {Row[]} */
      const revised = await get("requests/revised", { number: pending.map((r) => String(r.number)) }, signal);
      for (const row of pending) {
        const now = revised.find((r) => r.number === row.number) ?? { ...row, pending: false }; // or it was evicted
        rows[rows.indexOf(row)] = now;
        if (!now.pending && String(now.number) === page.get("request")) page.root.dispatchEvent(new Event("outdated"));
      }
    },
    dropped(rows) {
      [more, before] = [true, rows[0].number + 1];
    },
  };
}

/** Parses JSON, and keeps the digits of large numbers where the browser can. @param {string} text */
function parseExactly(text) {
  /** @type {((text: string) => unknown) | undefined} */
  const raw = Reflect.get(JSON, "rawJSON");
  return JSON.parse(text, (_, value, /** @type {{source: string} | undefined} */ context = undefined) =>
    typeof value === "number" && !Number.isSafeInteger(value) && raw && context ? raw(context.source) : value,
  );
}

/** @param {string} number */
async function requestPanel(number) {
  /** @type {Opened} */
  const r = await call("GET", withQuery("ui/api/request", { number }), undefined, { parse: parseExactly });
  /** @param {string} label @param {unknown} body */
  const part = (label, body) =>
    body !== undefined &&
    h(
      "div",
      {},
      h(
        "div",
        "bar",
        h("h3", {}, label),
        button("Copy", () => copy(JSON.stringify(body, null, 2)), "small plain", `Copy ${label.toLowerCase()}`),
      ),
      jsonBlock(label, JSON.stringify(body)),
    );
  /** @param {string} view @param {string[]} names */
  const links = (view, names) => names.length > 0 && names.flatMap((name, i) => [i > 0 && ", ", link(view, name)]);
  /** @param {string} kind @param {string[]} names */
  const only = (kind, names) => (r.about.includes(kind) && names.length === 1 ? names[0] : "");
  return [
    h(
      "div",
      "actions",
      about.writes &&
        button(
          "Make this fail",
          () =>
            addFault({
              api: r.api,
              clientId: r.clientId,
              topic: only("topic", r.topics),
              group: only("group", r.groups),
              times: 2,
            }),
          "small",
        ),
      r.clientId &&
        h(
          "a",
          { class: "button small", href: href("requests", undefined, { client: r.clientId, polls: 1 }) },
          "Requests from this client",
        ),
    ),
    ...r.explained.map((e) =>
      notice([
        h("b", {}, e.name),
        h("p", {}, e.name === r.injected ? injected : e.meaning, e.retriable && " Clients retry automatically."),
      ]),
    ),
    r.unanswered && notice(unanswered[r.unanswered], ["closed", "withheld"].includes(r.unanswered) ? "bad" : ""),
    ...(r.effects ?? []).map((name) => notice(effects[name][1], "warn")),
    facts([
      ["API", `${r.api}, version ${r.version}`],
      ["Client", [r.clientId, r.software && muted(` ${r.software} ${r.softwareVersion}`)]],
      ["User", r.user],
      ["From", `${r.address} to broker ${r.broker}`],
      ["Time", [moment(Date.parse(r.time)), isAnswered(r) && `, took ${duration(r.took / 1e6)}`]],
      ["Group", links("groups", r.groups)],
      ["Topic", links("topics", r.topics)],
    ]),
    part("Request", r.request),
    part("Response", r.response),
  ];
}
