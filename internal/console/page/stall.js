// What is known about a group that makes no progress. Its offset doesn't identify a record, so none is blamed.

import { get, reason } from "./api.js";
import { brief, transactionBadge } from "./datum.js";
import { badge, button, h, muted } from "./dom.js";
import { topicFormats } from "./fields.js";
import { count, duration } from "./format.js";
import { input } from "./forms.js";
import { table } from "./lists.js";
import { resumeAfter } from "./offsets.js";
import { about, href } from "./page.js";

/** @typedef {import("./page.js").Page} Page */
/** @typedef {import("./group.js").Group} Group */
/** @typedef {import("./group.js").Progress} Progress */
/** @typedef {{records: number, undecided?: number}} Count */
/** @typedef {import("./records.js").Row & {oddities?: string[], lostByRestart?: Count}} Row */
/** @typedef {{rows: Row[], earlier?: boolean, later?: boolean, barrier?: {offset: number}, problem?: string}} Nearby */

/** The URL parameters for the partition whose records are shown, and for their page. */
export const stallParams = ["stall", "before", "from"];

const shownTransactions = 3;

/** @param {import("./group.js").PartitionID} p */
const nameOf = (p) => `${p.topic}-${p.partition}`;

/** @param {import("./group.js").Held} held */
export const heldNotice = ({ partitions, first, transactions }) =>
  h(
    "section",
    { "data-key": "held", class: "notice held warn" },
    h(
      "h2",
      {},
      "An open transaction holds the group's offsets in ",
      partitions > 1 ? count(partitions, "partition") : nameOf(first),
    ),
    h("p", {}, "A consumer that is assigned such a partition waits until the transaction ends. Skipping doesn't help."),
    h(
      "ul",
      {},
      transactions.map(({ id, ageMillis = 0 }) =>
        h("li", {}, id ? h("b", {}, id) : "Unknown ID", `, open for ${duration(ageMillis)}`),
      ),
    ),
  );

/** @param {Group} g @param {Progress} p */
const isStuck = (g, p) => Boolean(p.stalledMillis || (g.noCommit && p.lag > 0));

/** Names the transactions that the notice about a stall doesn't. @param {Group} g */
export function blockedNotice(g) {
  const blocked = g.list.rows.filter((p) => p.blockedBy && !isStuck(g, p));
  if (blocked.length === 0) return null;
  const where = blocked.length > 1 ? count(blocked.length, "partition") : nameOf(blocked[0]);
  return h(
    "section",
    { "data-key": "blocked", class: "notice blocked warn" },
    h("h2", {}, `A long transaction is open in ${where}`),
    blocked.slice(0, shownTransactions).map(transactionNote),
  );
}

/** @param {Group} g */
export const unattendedNotice = (g) =>
  h(
    "section",
    { "data-key": "unattended", class: "notice unattended warn" },
    h("h2", {}, `The group has no members, and is ${count(g.lag, "record")} behind`),
    h("p", {}, "The console hasn't seen its offsets advance lately. Check that its consumers run and can connect."),
    h("p", {}, "That is normal between the commits of consumers that assign their own partitions, as Flink's do."),
  );

/** Loads a group's notice, if it needs one. @param {Page} page @param {Group} g @param {AbortSignal} signal */
export async function loadStallNotice(page, g, signal) {
  const stuck = g.list.rows.filter((p) => isStuck(g, p));
  if (stuck.length === 0) return null;
  const chosen = g.list.rows.find((p) => nameOf(p) === page.get("stall"));
  // The old offsets of a topic that no member reads shouldn't distract from the others.
  const p = chosen ?? stuck.find((p) => p.owner !== undefined) ?? stuck[0];
  const paging = chosen && page.pick("before", "from");
  const query = { topic: p.topic, partition: p.partition, next: p.next, ...paging, ...topicFormats(p.topic) };

  // The records are loaded each time, because a reset or a re-created topic puts others at the same offsets.
  /** @type {Nearby} */
  const nearby = await get("group/records", query, signal).catch((why) => ({ rows: [], problem: reason(why) }));
  signal.throwIfAborted();
  return stallNotice(page, g, stuck, p, nearby);
}

/** @param {Page} page @param {Group} g @param {Progress[]} stuck @param {Progress} p @param {Nearby} nearby */
function stallNotice(page, g, stuck, p, nearby) {
  const where =
    stuck.length > 1 ? count(stuck.length, "partition") : `partition ${stuck[0].partition} of ${stuck[0].topic}`;
  const title = g.stalledMillis
    ? `No progress for ${duration(g.stalledMillis)} in ${where}`
    : `Lag and no commit yet in ${where}`;
  // An automatic commit may have passed the last record of another partition, which then has no lag.
  const partitions = g.list.rows.filter((other) => other.end > 0);
  /** @param {Progress} other */
  const choice = (other) =>
    h(
      "a",
      { href: page.with({ stall: nameOf(other), before: "", from: "" }), "aria-current": other === p && "page" },
      nameOf(other),
      other.stalledMillis ? " (stalled)" : "",
    );
  return h(
    "section",
    { "data-key": "stalled", class: `notice stall ${g.stalledMillis ? "bad" : "warn"}` },
    h("h2", {}, title),
    !g.stalledMillis &&
      h("p", {}, "That is normal if the consumer has just started, or has started at the latest offset."),
    g.memberCount === 0 && h("p", {}, "Only the time in which the group had members counts."),
    g.failingCommits?.map(({ name, meaning, request }) =>
      h(
        "p",
        {},
        "The group's commits fail with ",
        h("a", { href: href("requests", undefined, { group: g.name, failed: 1, request }) }, name),
        `. ${meaning}`,
      ),
    ),
    (p.blockedBy ? [p] : stuck.filter((other) => other.blockedBy).slice(0, 1)).map(transactionNote),
    p.causeUnknown &&
      h("p", {}, "The cause is unknown: the search for the next record has failed, or found only aborted ones."),
    h(
      "p",
      {},
      "The broker can't tell which record the consumer fails on, if any. ",
      "That record may be before or after a committed offset, or in another partition. Check the consumer's log.",
    ),
    partitions.length > 1 && h("nav", { class: "tabs", "aria-label": "Partition" }, partitions.map(choice)),
    h("div", { class: "card", "data-key": "records" }, recordTable(page, g, p, nearby)),
  );
}

/** @param {Progress} p */
function transactionNote(p) {
  const { offset = 0, id = "", ageMillis = 0 } = p.blockedBy ?? {};
  const isPassed = offset < p.next;
  return h(
    "p",
    {},
    isPassed || p.committed < 0
      ? `A possible cause is the open transaction that starts at offset ${offset} of ${nameOf(p)}. `
      : `An open transaction blocks read_committed consumers at offset ${offset} of ${nameOf(p)}. `,
    id && ["Its transactional ID is ", h("b", {}, id), ". "],
    ageMillis > 0 && `It has been open for ${duration(ageMillis)}. `,
    isPassed && p.committed >= 0 && "The group has committed beyond that offset, so it may not wait for transactions. ",
    "A read_committed consumer continues when the producer commits or aborts it, or when it times out.",
  );
}

/** @param {Page} page @param {Group} g @param {Progress} p @param {Nearby} nearby */
function recordTable(page, g, p, { rows, earlier, later, barrier, problem }) {
  /** @param {Row} r */
  function remedy(r) {
    const waits = g.heldOffsets || (barrier && r.offset >= barrier.offset);
    if (waits) return h("small", {}, "Waits for an open transaction");
    return [
      about.writes && button("Resume after this record", () => resumeAfter(g, p, r.offset), "small"),
      r.lostByRestart && h("small", {}, restartEffect(r.lostByRestart)),
    ];
  }
  const records = table(
    page,
    {
      label: `Records of ${nameOf(p)}`,
      key: (r) => `${nameOf(p)} ${r.offset}`,
      open: (r) =>
        href("topics", p.topic, { partition: p.partition, from: r.offset, record: `${p.partition}:${r.offset}` }),
      empty: problem ?? "There are no records here.",
      columns: [
        { head: "Offset", look: "s", cell: (r) => r.offset },
        { head: "Key", look: "m mono minor", cell: (r) => brief(r.key) },
        {
          head: "Value",
          look: "mono",
          cell: (r) => [transactionBadge(r), r.oddities?.map((text) => badge(text, "bad")), brief(r.value)].flat(),
        },
        { head: "Actions", look: "xl do", cell: remedy },
      ],
    },
    rows,
  );
  const position = p.committed < 0 ? "No committed offset" : `Committed offset ${p.committed}`;
  const above = rows.filter((r) => r.offset < p.next).length;
  const isOnPage = above === 0 ? !earlier || rows[0]?.offset === p.next : above < rows.length || !later;
  const body = records.querySelector("tbody");
  const marker = h("tr", { "aria-current": "true" }, h("td", { colspan: 3 }, h("b", {}, position)), h("td", "minor"));
  if (isOnPage) body?.insertBefore(marker, body.rows[above] ?? null);

  /** @param {string} label @param {import("./api.js").Query} to */
  const step = (label, to) =>
    h("a", { class: "button small", href: page.with({ stall: nameOf(p), before: "", from: "", ...to }) }, label);
  const steps = rows.length > 0 && [
    earlier && step("Earlier records", { before: rows[0].offset }),
    later && step("Later records", { from: rows[rows.length - 1].offset + 1 }),
  ];
  const back = !isOnPage && step(position, {});
  const behind = muted(`${count(p.lag, "record")} behind`);
  return [records, h("div", "foot", behind, h("div", "actions", back, steps, jumpForm(page, p)))];
}

/** @param {Count} lost */
function restartEffect({ records, undecided }) {
  if (records === 0) return "A restart skips only this record";
  return `A restart also skips ${undecided ? "up to " : ""}${count(records, "later record")}`;
}

/** Shows the records from an offset on. A refresh keeps what is typed. @param {Page} page @param {Progress} p */
function jumpForm(page, p) {
  const offset = input("", { type: "number", min: 0, required: true, placeholder: "Offset", "aria-label": "Offset" });
  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    location.hash = page.with({ stall: nameOf(p), before: "", from: offset.value });
  }
  return h("form", { "data-key": `jump ${nameOf(p)}`, class: "jump", onsubmit }, offset, h("button", "small", "Go"));
}
