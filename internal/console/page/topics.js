// The list of topics.

import { get, post } from "./api.js";
import { badge, button, h, muted, patch } from "./dom.js";
import { bytes, count, number } from "./format.js";
import { filterBox, listTotal, pagedTable, searchField } from "./lists.js";
import { about, health, initialResponses, href, noneYet, painted } from "./page.js";

/** @typedef {{records: number, bytes: number}} Remote The data in tiered storage. */
/**
 * @typedef {{name: string, internal?: boolean, partitions: number, replicas: number, troubled?: number, records:
 *   number, bytes: number, remote?: Remote, readers: number, lag: number}} Topic
 */

/** The size on disk and in tiered storage; -1 if it is unknown. @param {Topic} t */
const totalBytes = (t) => (t.bytes < 0 ? t.bytes : t.bytes + (t.remote?.bytes ?? 0));

/** @param {Topic} t */
const consumerCount = (t) => (t.readers < 0 ? number(t.readers) : t.readers > 0 && count(t.readers, "group"));

const manyTopics = 1000;
/** The first render shows only the rows that fit in screen.height. (Reading innerHeight would force a layout.) */
const rowPixels = 36;

/** @param {Topic} t */
export const topicBadges = (t) => [
  t.internal && badge("internal"),
  t.remote && badge("tiered"),
  health.damaged.includes(t.name) && badge("damaged", "bad"),
  t.troubled ? badge(count(t.troubled, "unhealthy partition"), "bad") : null,
];

/** @param {import("./page.js").Page} page */
export function show(page) {
  const total = h("span", { class: "total", role: "status" });
  const list = h("div", "card");
  page.show(
    { title: "Topics", beside: total, actions: about.writes && button("New topic", createTopic, "primary") },
    h("div", "filters", searchField(page, "Search topics"), filterBox(page, "internal", "Internal topics")),
    list,
  );
  /** @param {import("./api.js").List<Topic>} found */
  const paint = (found) => {
    patch(total, listTotal(page, found));
    patch(
      list,
      pagedTable(
        page,
        {
          label: "Topics",
          key: (t) => t.name,
          open: (t) => href("topics", t.name),
          empty: page.get("q")
            ? "No topic matches."
            : `${noneYet("topics")} The broker is listening on ${about.addresses.join(", ")}.`,
          columns: [
            { head: "Name", sort: "", look: "wrap", cell: (t) => [t.name, ...topicBadges(t)] },
            { head: "Partitions", sort: "partitions", look: "num s minor", cell: (t) => number(t.partitions) },
            {
              head: "Records",
              sort: "records",
              look: "num m",
              cell: (t) => (t.records ? number(t.records) : muted("0")),
            },
            {
              head: "Size",
              sort: "bytes",
              look: "num s minor",
              cell: (t) => (totalBytes(t) ? bytes(totalBytes(t)) : muted("0 B")),
            },
            { head: "Consumers", look: "num m minor", cell: consumerCount },
            {
              head: "Max lag",
              sort: "lag",
              look: "num m minor",
              cell: (t) => t.readers !== 0 && (t.lag ? number(t.lag) : muted("0")),
            },
          ],
        },
        found,
      ),
    );
  };
  const params = ["q", "internal", "sort", "skip"];
  /** @type {import("./api.js").List<Topic> | undefined} */
  const first = params.some((name) => page.get(name)) ? undefined : initialResponses.topics;
  if (first) paint({ ...first, rows: first.rows.slice(0, Math.ceil(screen.height / rowPixels)) });
  const firstPaint = first && painted();
  page.load(params, async (signal) => {
    await firstPaint;
    /** @type {import("./api.js").List<Topic>} */
    const found = await get("topics", page.pick(...params), signal);
    page.refreshFactor = page.get("sort") && found.total > manyTopics ? 5 : 1; // sorting queries all topics
    paint(found);
  });
}

async function createTopic() {
  const { dialog, field, input, select } = await import("./forms.js"); // the first view does not need it
  const name = input("", { required: true, maxlength: 249 });
  const partitions = input("", { type: "number", min: 1, max: 10_000, placeholder: "Default" });
  const replicas = input("", { type: "number", min: 1, max: 1000, placeholder: "Default" });
  const policy = select([
    ["", "Default"],
    ["delete", "Delete: remove old records"],
    ["compact", "Compact: keep the latest record per key"],
  ]);
  dialog({
    title: "New topic",
    confirm: "Create topic",
    content: [
      field("Name", name),
      h("div", "row", field("Partitions", partitions), field("Replicas", replicas)),
      field("Cleanup policy", policy),
    ],
    async run(warnings) {
      const topic = name.value.trim();
      const created = await post(
        "topics",
        {},
        {
          name: topic,
          partitions: Number(partitions.value),
          replicas: Number(replicas.value),
          settings: policy.value ? { "cleanup.policy": policy.value } : {},
        },
      );
      if (created.replicas < Number(replicas.value))
        warnings.push(
          `The topic has ${count(created.replicas, "replica")} instead of ${replicas.value}, ` +
            "because the cluster has no more brokers.",
        );
      location.hash = href("topics", topic);
      return `Created topic ${topic}.`;
    },
  });
}
