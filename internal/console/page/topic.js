// One topic: its records, its producers, its consumer groups, its partitions and its settings.

import { get, post, remove } from "./api.js";
import { producerList } from "./clients.js";
import { badge, button, facts, h, muted, patch } from "./dom.js";
import { formatParams, topicFormats } from "./fields.js";
import { bytes, count, duration, number } from "./format.js";
import { dialog, field, input } from "./forms.js";
import { groupTable } from "./groups.js";
import { pagedTable, replicaBadges, searchField, table, tabs } from "./lists.js";
import { about, href, problemNotice } from "./page.js";
import { recordList } from "./records.js";
import { sendRecord } from "./send.js";
import { topicBadges } from "./topics.js";

/** @typedef {import("./page.js").Page} Page */
/**
 * @typedef {{partition: number, leader: number, replicas: number[], isr: number[], start: number, end: number, bytes:
 *   number, remote?: import("./topics.js").Remote, localStart?: number}} Partition
 */
/** @typedef {import("./topics.js").Topic & {list: import("./api.js").List<Partition>}} Topic */
/** @typedef {{name: string, value: string, own: boolean, doc: string, fixed?: boolean}} Setting */

/** @type {[tab: string, label: string][]} */
const sections = [
  ["", "Records"],
  ["producers", "Producers"],
  ["readers", "Consumers"],
  ["partitions", "Partitions"],
  ["settings", "Settings"],
];

/** @param {Page} page */
export function show(page) {
  const topic = page.name ?? "";
  const tab = page.get("tab");
  const summary = h("div", "summary");
  const actions = h("div", "actions");
  const partitions = h("div", "card");
  const problems = h("div", { role: "status" });
  page.show(
    { title: topic, parent: "Topics", beside: summary, actions },
    problems,
    tabs(
      page,
      sections.filter(([id]) => id !== "producers" || about.clients),
      formatParams,
    ),
    tab === "readers"
      ? readers(page, topic)
      : tab === "partitions"
        ? partitions
        : tab === "settings"
          ? settings(page, topic)
          : tab === "producers"
            ? producerList(page, topic)
            : recordList(page, topic),
  );
  page.load([], async (signal) => patch(problems, problemNotice(await get("topic/problems", { topic }, signal))), 5000);
  page.load(["skip"], async (signal) => {
    /** @type {Topic} */
    const t = await get("topic", { topic, skip: page.get("skip") }, signal);
    patch(
      summary,
      topicBadges(t),
      facts(
        [
          ["Records", number(t.records)],
          ["Size", size(t)],
          ["Partitions", number(t.partitions)],
          ["Replicas", t.replicas],
        ],
        "inline",
      ),
    );
    patch(
      actions,
      about.writes &&
        !t.internal &&
        [
          tab === "partitions" && button("Add partitions", () => addPartitions(t)),
          tab === "settings" && [
            button("Delete records", () => emptyTopic(t)),
            button("Delete topic", () => deleteTopic(t)),
          ],
          button("Send a record", () => sendRecord(topic, topicFormats(topic, page)), "primary"),
        ].flat(),
    );
    page.root.dispatchEvent(new CustomEvent("partitions", { detail: t.partitions }));
    if (tab === "partitions") patch(partitions, partitionTable(page, t));
  });
}

/** @param {Topic} t */
const size = (t) =>
  t.remote
    ? `${bytes(t.bytes)} local, ${bytes(t.remote.bytes)} remote (${count(t.remote.records, "record")})`
    : bytes(t.bytes);

/** @type {import("./lists.js").Column<Partition>} */
const sizeColumn = { head: "Size", look: "num s minor", cell: (p) => bytes(p.bytes) };

/** @type {import("./lists.js").Column<Partition>[]} */
const tierColumns = [
  { head: "Local start", look: "num s minor", cell: (p) => number(p.localStart ?? -1) },
  { head: "Local size", look: "num s minor", cell: (p) => bytes(p.bytes) },
  { head: "Remote size", look: "num s minor", cell: (p) => bytes(p.remote?.bytes ?? -1) },
];

/** @param {Page} page @param {string} topic */
function readers(page, topic) {
  const list = h("div", "card");
  page.load(["skip", "sort"], async (signal) =>
    patch(
      list,
      groupTable(
        page,
        await get("topic/readers", { topic, ...page.pick("skip", "sort") }, signal),
        "No consumer group reads this topic.",
      ),
    ),
  );
  return list;
}

/** A leader that reports no offsets serves no clients either, whatever the metadata says. @param {Partition} p */
function leader(p) {
  if (p.leader < 0) return badge("none", "bad");
  return p.end < 0 ? badge("unavailable", "bad") : `Broker ${p.leader}`;
}

/** @param {Page} page @param {Topic} t */
const partitionTable = (page, t) =>
  pagedTable(
    page,
    {
      label: "Partitions",
      key: (p) => String(p.partition),
      open: (p) => href("topics", t.name, { partition: p.partition, ...page.pick(...formatParams) }),
      empty: "",
      columns: [
        { head: "Partition", look: "s", cell: (p) => p.partition },
        { head: "Leader", look: "m minor", cell: leader },
        { head: "Replicas", look: "wrap", cell: (p) => replicaBadges(p.replicas, p.isr) },
        { head: "Start offset", look: "num m minor", cell: (p) => number(p.start) },
        { head: "End offset", look: "num m", cell: (p) => number(p.end) },
        ...(t.remote ? tierColumns : [sizeColumn]),
      ],
    },
    t.list,
  );

/**
 * A number of milliseconds or bytes in readable units; "" for other settings.
 * @param {string} name
 * @param {string} value
 */
function inWords(name, value) {
  const n = Number(value);
  if (!/\.(ms|bytes)$/.test(name) || !/^-?\d+$/.test(value)) return "";
  if (n === -1 || n > 9e18) return "no limit";
  return n < 1024 ? "" : name.endsWith(".ms") ? duration(n) : bytes(n);
}

/** @param {Page} page @param {string} topic */
function settings(page, topic) {
  const list = h("div", "card");
  page.load(
    ["q"],
    async (signal) => {
      /** @type {Setting[]} */
      const rows = await get("topic/settings", { topic, q: page.get("q") }, signal);
      patch(
        list,
        table(
          page,
          {
            label: "Settings",
            key: (s) => s.name,
            empty: "No setting matches.",
            columns: [
              {
                head: "Setting",
                look: "wrap",
                cell: (s) => [h("span", "name", s.name), s.own && badge("changed", "info"), h("small", "minor", s.doc)],
              },
              {
                head: "Value",
                look: "l wrap",
                cell: (s) => [h("span", "mono", s.value || muted("none")), h("small", {}, inWords(s.name, s.value))],
              },
              {
                head: "Actions",
                look: "s do",
                cell: (s) =>
                  about.writes &&
                  !s.fixed &&
                  button("Change", () => changeSetting(topic, s), "small", `Change ${s.name}`),
              },
            ],
          },
          rows,
        ),
      );
    },
    5000,
  );
  return [h("div", "filters", searchField(page, "Search settings")), list];
}

/** @param {string} topic @param {Setting} s */
function changeSetting(topic, s) {
  const value = input(s.value);
  const meaning = h("span");
  const reset = h("input", { type: "checkbox" });
  dialog({
    title: `Change ${s.name}`,
    confirm: "Save",
    content: [
      h("p", {}, s.doc),
      field("Value", value, meaning),
      s.own && h("label", "check", reset, "Revert to the broker's default"),
    ],
    changed() {
      value.disabled = reset.checked;
      patch(meaning, inWords(s.name, value.value.trim()));
    },
    async run() {
      await post("topic/settings", { topic }, { name: s.name, value: reset.checked ? null : value.value.trim() });
      scrollTo(0, 0); // changed settings come first
      return `Updated ${s.name}.`;
    },
  });
}

/** @param {Topic} t */
function addPartitions(t) {
  const total = input(t.partitions + 1, { type: "number", required: true, min: t.partitions + 1, max: 100_000 });
  dialog({
    title: `Add partitions to ${t.name}`,
    confirm: "Add partitions",
    content: [
      field("Total partitions", total),
      h("p", {}, "This changes which partition a key is written to. Partitions cannot be removed later."),
    ],
    async run() {
      await post("topic/partitions", { topic: t.name }, { count: Number(total.value) });
      return `${t.name} now has ${count(Number(total.value), "partition")}.`;
    },
  });
}

/** The number is unknown while a partition is offline. @param {Topic} t */
const allRecords = (t) => (t.records < 0 ? "all of its records" : `its ${count(t.records, "record")}`);

/** @param {Topic} t */
const emptyTopic = (t) =>
  dialog({
    title: `Delete the records of ${t.name}?`,
    confirm: "Delete records",
    danger: true,
    content: h("p", {}, `This keeps the topic and its settings, and permanently deletes ${allRecords(t)}.`),
    run: () => post("topic/empty", { topic: t.name }, {}).then(() => `Deleted the records of ${t.name}.`),
  });

/** @param {Topic} t */
const deleteTopic = (t) =>
  dialog({
    title: `Delete ${t.name}?`,
    confirm: "Delete topic",
    danger: true,
    content: h("p", {}, `This permanently deletes the topic, ${allRecords(t)} and the committed offsets for it.`),
    async run() {
      await remove("topic", { topic: t.name });
      location.hash = href("topics");
      return `Deleted topic ${t.name}.`;
    },
  });
