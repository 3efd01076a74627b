// The records of a topic.

import { post, withQuery } from "./api.js";
import { brief, transactionBadge } from "./datum.js";
import { h, muted, patch } from "./dom.js";
import { feed, liveButton } from "./feed.js";
import { chips, fieldColumns, layoutParams, restoreLayout } from "./fields.js";
import { bytes, count, moment, number, time } from "./format.js";
import { input, select } from "./forms.js";
import { filterField, searchField, withPanel } from "./lists.js";
import { loadNotice } from "./page.js";
import { panelParams, recordPanel, updateOutcomes } from "./record.js";

/** @typedef {import("./page.js").Page} Page */
/** @typedef {import("./datum.js").Datum} Datum */
/**
 * @typedef {{partition: number, offset: number, millis: number, key: Datum, value: Datum, headerCount: number,
 *   transaction?: string, cells?: (Datum | null)[], header?: {name: Datum, value: Datum}}} Row
 */
/** @typedef {Record<string, [start: number, end: number]>} Ranges */
/** @typedef {{rows: Row[], rest: Ranges, left: number, ranges: Ranges, epoch: string, problems?: string[]}} Found */

const searches = ["q", "key", "header", "filter"];
const filters = ["from", "partition", ...searches, ...layoutParams];

/** The maximum number of partitions in the menu. The others can be opened from the partition list. */
const offeredPartitions = 2000;

/** @param {Row} r */
const place = (r) => `${r.partition}:${r.offset}`;

/** @type {import("./lists.js").Column<Row>} */
const headerColumn = {
  head: "Header",
  look: "header mono",
  cell: ({ header }) => header && [h("small", "clipped", brief(header.name)), brief(header.value)].flat(),
};

/**
 * In a narrow list, the user's columns replace the key and the value, unless those show a match.
 * @param {Page} page @returns {import("./lists.js").Column<Row>[]}
 */
function columns(page) {
  const chosen = fieldColumns(page);
  /** @param {string} search */
  const look = (search) => (chosen.length === 0 ? "" : page.get(search) ? "matching" : "minor");
  /** @type {import("./lists.js").Column<Row>[]} */
  const [first, ...others] = [
    ...chosen,
    { head: "Value", look: `value mono ${look("q")}`, cell: (r) => brief(r.value) },
  ];
  return [
    {
      head: "Offset",
      look: "s place",
      cell: (r) => [h("span", { class: "partition", title: "Partition" }, `P${r.partition} `), r.offset],
    },
    { head: "Time", look: "time minor", cell: (r) => time(r.millis) },
    { head: "Key", look: `key mono ${look("key")}`, cell: (r) => brief(r.key) },
    ...(page.get("header").trim() ? [headerColumn] : []),
    { ...first, cell: (r) => [transactionBadge(r), first.cell(r)].flat(2) },
    ...others,
    { head: "Size", look: "num s minor", cell: (r) => muted(bytes(r.key.bytes + r.value.bytes)) },
  ];
}

/** @param {Page} page @param {string} topic */
export function recordList(page, topic) {
  restoreLayout(page);
  const partition = select([["", "All partitions"]], "", "Partition");
  partition.onchange = () => page.set({ partition: partition.value });
  let offered = "";
  let known = 0;
  /** @param {number} partitions The topic's partition count. */
  const offer = (partitions) => {
    const chosen = page.get("partition");
    known = Math.min(partitions, offeredPartitions);
    if (offered === `${known} ${chosen}`) return;
    offered = `${known} ${chosen}`;
    const all = new Set(["", ...Array.from({ length: known }, (_, n) => String(n)), chosen]);
    patch(
      partition,
      [...all].map((value) => h("option", { value }, value ? `Partition ${value}` : "All partitions")),
    );
    partition.value = chosen;
  };
  page.watch(["partition"], () => offer(known));
  page.root.addEventListener("partitions", (event) => offer(/** @type {CustomEvent<number>} */ (event).detail), {
    signal: page.signal,
  });

  const download = h(
    "a",
    { class: "button", download: true, title: "All records that match, as JSON lines" },
    "Download",
  );
  page.watch(filters, () => {
    download.href = withQuery("ui/api/records/download", { topic, ...page.pick(...filters) });
  });
  const problems = h("div");
  const list = feed(
    page,
    filters,
    "records",
    () => ({
      label: "Records",
      key: place,
      open: (r) => page.with({ record: place(r) }),
      current: (r) => place(r) === page.get("record"),
      empty: searches.some((name) => page.get(name))
        ? "No record matches."
        : page.get("from")
          ? "There are no records at or after this position."
          : "There are no records yet. New ones appear here as they are written.",
      columns: columns(page),
    }),
    () => source(page, topic, problems),
    "record",
  );
  return [
    h(
      "div",
      "filters",
      searchField(page, "Search values"),
      filterField(page, "key", "Key"),
      filterField(page, "header", "Header: name=value"),
      partition,
      ...startFields(page),
      liveButton(page),
      download,
    ),
    chips(page),
    problems,
    withPanel(
      page,
      "record",
      list,
      (id) => `Partition ${id.split(":")[0]}, offset ${id.split(":")[1] ?? ""}`,
      (id) => recordPanel(page, id),
      panelParams,
    ),
  ];
}

/** The fields that select the start position of the list. @param {Page} page */
function startFields(page) {
  const kind = select(
    [
      ["", "Newest first"],
      ["start", "Oldest first"],
      ["offset", "From an offset"],
      ["time", "From a time"],
    ],
    "",
    "Order",
  );
  const offset = input("0", { type: "number", min: 0, "aria-label": "Offset", class: "short" });
  const at = input(
    moment(Date.now() - 15 * 60e3)
      .slice(0, 19)
      .replace(" ", "T"),
    { type: "datetime-local", step: 1, "aria-label": "Time" },
  );
  kind.onchange =
    offset.oninput =
    at.onchange =
      () => {
        if ((kind.value === "time" && !at.value) || (kind.value === "offset" && !/^\d+$/.test(offset.value))) return;
        page.set({
          from:
            kind.value === "offset"
              ? offset.value
              : kind.value === "time"
                ? new Date(at.value).toISOString()
                : kind.value,
        });
      };
  page.watch(["from"], () => {
    const from = page.get("from");
    kind.value = from === "" || from === "start" ? from : /^\d+$/.test(from) ? "offset" : "time";
    if (kind.value === "offset") offset.value = from;
    if (kind.value === "time" && document.activeElement !== at)
      at.value = moment(Date.parse(from)).slice(0, 19).replace(" ", "T");
    offset.hidden = kind.value !== "offset";
    at.hidden = kind.value !== "time";
  });
  return [kind, offset, at];
}

/** @param {Page} page @param {string} topic @param {HTMLElement} problems @returns {import("./feed.js").Source<Row>} */
function source(page, topic, problems) {
  const query = { topic, ...page.pick(...filters) };
  const newestFirst = !page.get("from");
  /** @type {Ranges | undefined} */
  let rest;
  /** @type {Ranges} */
  let ranges = {};
  let epoch = "";
  let incomplete = false;
  /** @param {object} body @param {AbortSignal} signal */
  const search = async (body, signal) => {
    /** @type {Found} */
    const found = await post("records/search", query, body, signal);
    incomplete = Boolean(found.problems);
    patch(
      problems,
      found.problems?.map((text) => loadNotice(text)),
    );
    return found;
  };
  /** Whether the offsets have other records, or a partition that the list lacks is back. @param {Found} found */
  function isOutdated(found) {
    if (found.epoch !== epoch) page.root.dispatchEvent(new Event("outdated"));
    return found.epoch !== epoch || Object.keys(found.ranges).some((p) => !ranges[p]);
  }
  /** Forgets the partitions that a response has lost with records left to search. @param {Found} found */
  function forgetLost(found) {
    for (const p of Object.keys(rest ?? {})) if (!found.ranges[p]) delete ranges[p];
  }
  const left = () => Object.values(rest ?? {}).reduce((sum, [start, end]) => sum + end - start, 0);
  return {
    newestFirst,
    hasMore: () => left() > 0,
    incomplete: () => incomplete,
    exists: (r) => r.offset >= (ranges[r.partition]?.[0] ?? 0) || !newestFirst,
    status: (shown, searching) =>
      searching ? `Searching… ${number(shown)} found, ${count(left(), "record")} to go` : count(shown, "record"),
    async more(signal) {
      const found = await search({ rest }, signal);
      if (!rest) ({ ranges, epoch } = found);
      if (isOutdated(found)) return null;
      forgetLost(found);
      rest = found.rest;
      return found.rows;
    },
    async poll(signal) {
      const found = await search({ after: ranges }, signal);
      const gap = newestFirst && found.left > 0;
      return {
        rows: found.rows,
        gap,
        outdated: isOutdated(found),
        take() {
          if (gap)
            rest = Object.fromEntries(
              Object.entries(found.ranges).map(([p, [start]]) => [p, [start, found.rest[p]?.[1] ?? ranges[p][1]]]),
            );
          if (!newestFirst) rest = found.rest;
          ranges = gap ? found.ranges : { ...ranges, ...found.ranges };
        },
      };
    },
    revise: (rows, signal) => updateOutcomes(topic, rows, signal),
    dropped(rows) {
      for (const r of rows.toReversed())
        rest = { ...rest, [r.partition]: [ranges[r.partition]?.[0] ?? 0, r.offset + 1] };
    },
  };
}
