// One group: its offsets, its members, and why it may be stalled.

import { get, post, remove } from "./api.js";
import { lagChart } from "./chart.js";
import { brief } from "./datum.js";
import { badge, button, facts, h, muted, patch } from "./dom.js";
import { numberFormats } from "./fields.js";
import { count, duration, number } from "./format.js";
import { dialog } from "./forms.js";
import { stateBadge } from "./groups.js";
import { pagedTable, table } from "./lists.js";
import { moveOffsets, skipRecord } from "./offsets.js";
import { about, href, link } from "./page.js";

/** @typedef {import("./page.js").Page} Page */
/**
 * @typedef {{id: string, instanceId?: string, clientId: string, host: string, partitions: Record<string, number[]>}}
 *   Member
 */
/** @typedef {{offset: number, id?: string}} OpenTransaction */
/**
 * @typedef {{topic: string, partition: number, committed: number, next: number, end: number, lag: number, owner?:
 *   string, stillMillis?: number, waiting?: boolean, blockedBy?: OpenTransaction, causeUnknown?: boolean}} Progress
 */
/** @typedef {import("./groups.js").Group & {members: Member[], list: import("./api.js").List<Progress>}} Group */

/** @param {Progress} p */
const nextRecord = (p) =>
  href("topics", p.topic, {
    partition: p.partition,
    from: p.next,
    record: p.lag > 0 ? `${p.partition}:${p.next}` : "",
  });

/** The URL parameter "stall". It has the offset, so that a choice ends with its record. @param {Progress} p */
const stallId = (p) => `${p.topic}:${p.partition}:${p.next}`;

/** @param {Page} page */
export function show(page) {
  const group = page.name ?? "";
  const summary = h("div", "summary");
  const actions = h("div", "actions");
  const body = h("div", "stack");
  page.show({ title: group || "(no name)", parent: "Groups", beside: summary, actions }, body);
  /** @type {{at: string, record?: import("./records.js").Row}} */
  let blocking = { at: "" };
  page.load(["skip", "stall"], async (signal) => {
    /** @type {Group} */
    const g = await get("group", { group, skip: page.get("skip") }, signal);
    const stalls = g.list.rows.filter((p) => p.stillMillis);
    const explained = stalls.find((p) => !p.causeUnknown);
    // The old offsets of a topic that no member reads shouldn't distract from a known cause.
    const candidates = stalls.filter((p) => p.causeUnknown && (p.owner !== undefined || !explained));
    // Skipping a guessed record would lose a valid one, so only the user chooses among the candidates.
    const stalled = stalls.find((p) => stallId(p) === page.get("stall")) ?? explained;
    if (stalled && blocking.at !== nextRecord(stalled)) {
      const found = await post(
        "records/search",
        { topic: stalled.topic, partition: stalled.partition, from: stalled.next, ...numberFormats(stalled.topic) },
        { rest: { [stalled.partition]: [stalled.next, stalled.next + 8] } },
        signal,
      ).catch(() => null); // the caller may lack permission to read the topic
      signal.throwIfAborted();
      blocking = {
        at: nextRecord(stalled),
        record: found?.rows.find((/** @type {import("./records.js").Row} */ r) => r.transaction !== "aborted"),
      };
    }
    patch(
      summary,
      stateBadge(g),
      facts(
        [
          ["Lag", number(g.lag)],
          ["Type", g.type],
          ["Assignor", g.assignor],
          ["Coordinator", `Broker ${g.coordinator}`],
        ],
        "inline",
      ),
    );
    patch(
      actions,
      about.tests && h("a", { class: "button", href: href("requests", undefined, { group }) }, "Requests"),
      about.writes && [
        g.memberCount === 0 && button("Delete group", () => deleteGroup(g)),
        button("Reset offsets", () => moveOffsets(g), "primary"),
      ],
    );
    patch(
      body,
      candidates.length > 0 && unknownCauseNotice(page, candidates),
      stalled && stallNotice(g, stalled, blocking.record),
      h("section", { "data-key": "lag", class: "card padded" }, h("h2", {}, "Lag"), lagChart(g.samples, g.lag)),
      h("section", { "data-key": "partitions" }, h("h2", {}, "Partitions"), h("div", "card", partitionTable(page, g))),
      h(
        "section",
        { "data-key": "members" },
        h(
          "h2",
          {},
          "Members ",
          g.memberCount > g.members.length && muted(`the first ${g.members.length} of ${number(g.memberCount)}`),
        ),
        h("div", "card", memberTable(page, g)),
      ),
    );
  });
}

/** @param {Page} page @param {Progress[]} candidates */
const unknownCauseNotice = (page, candidates) =>
  h(
    "section",
    { "data-key": "candidates", class: "notice bad stall" },
    h("h2", {}, `No progress in ${candidates.length > 1 ? "several partitions" : "a partition"}`),
    h(
      "p",
      {},
      "The broker can't tell which record is the cause, if any. A consumer that is stuck on one record, ",
      "or keeps rebalancing, stalls in all of its partitions. One that is slower than its producers reads its ",
      "partitions in turn. Check the consumer's log.",
    ),
    h(
      "p",
      {},
      "Show the next record of: ",
      candidates.map((p, i) => [
        i > 0 && ", ",
        h("a", { href: page.with({ stall: stallId(p) }) }, `${p.topic}-${p.partition}`),
      ]),
    ),
  );

/**
 * @param {Group} g
 * @param {Progress} p
 * @param {import("./records.js").Row} [r] The record that the group would read next.
 */
function stallNotice(g, p, r) {
  // Skipping doesn't get a group past an open transaction, and loses the record if the transaction commits.
  const inTransaction = p.blockedBy || r?.transaction === "pending";
  const next = r?.offset ?? p.next;
  return h(
    "section",
    { "data-key": "stalled", class: "notice bad stall" },
    h("h2", {}, `No progress for ${duration(p.stillMillis ?? 0)} in partition ${p.partition} of ${p.topic}`),
    p.blockedBy && transactionNote(p.blockedBy),
    h(
      "p",
      {},
      `${count(p.lag, "record")} behind, and the committed offset is not advancing. `,
      `The next record is at offset ${next}${r ? ":" : "."}`,
    ),
    r && h("p", "mono line", brief(r.value)),
    p.causeUnknown && h("p", {}, "This record may be valid. Skip it only if the consumer fails on it."),
    h(
      "div",
      "actions",
      h("a", { class: "button small", href: nextRecord({ ...p, next }) }, "Open this record"),
      about.writes && !inTransaction && button("Skip this record", () => skipRecord(g, p, next), "small"),
    ),
  );
}

/** @param {OpenTransaction} open */
const transactionNote = ({ offset, id }) =>
  h(
    "p",
    {},
    `An open transaction blocks read_committed consumers at offset ${offset}. `,
    id && ["Its transactional ID is ", h("b", {}, id), ". "],
    "They continue when its producer commits or aborts it, or when it times out.",
  );

/** @param {Page} page @param {Group} g */
const partitionTable = (page, g) =>
  pagedTable(
    page,
    {
      label: "Partitions",
      key: (p) => `${p.topic} ${p.partition}`,
      open: nextRecord,
      empty: "The group has no partitions and no offsets.",
      columns: [
        {
          head: "Partition",
          look: "wrap",
          cell: (p) => [
            `${p.topic} `,
            h("span", "partition", `P${p.partition}`),
            p.stillMillis ? badge("Stalled", "bad") : null,
            p.waiting && badge("Waiting"),
          ],
        },
        { head: "Member", look: "minor", cell: (p) => p.owner ?? muted("none") },
        { head: "Committed", look: "num m", cell: (p) => (p.committed < 0 ? muted("none") : number(p.committed)) },
        { head: "End offset", look: "num m minor", cell: (p) => number(p.end) },
        { head: "Lag", look: "num s", cell: (p) => (p.lag ? h("b", {}, number(p.lag)) : muted("0")) },
      ],
    },
    g.list,
  );

/** @param {Page} page @param {Group} g */
const memberTable = (page, g) =>
  table(
    page,
    {
      label: "Members",
      key: (m) => m.id,
      empty: "The group has no active members.",
      columns: [
        {
          head: "Client",
          look: "wrap",
          cell: (m) => [
            about.tests && m.clientId
              ? h("a", { href: href("requests", undefined, { client: m.clientId }) }, m.clientId)
              : m.clientId,
            m.instanceId && badge(m.instanceId),
            h("small", "minor", m.id),
          ],
        },
        { head: "Host", look: "m minor", cell: (m) => m.host },
        {
          head: "Partitions",
          look: "wrap",
          cell: (m) =>
            Object.keys(m.partitions).length === 0
              ? muted("none")
              : Object.entries(m.partitions).map(([topic, all]) =>
                  h("div", {}, link("topics", topic), " ", muted(all.join(", "))),
                ),
        },
        {
          head: "Actions",
          look: "s do",
          cell: (m) => about.writes && button("Evict", () => evict(g, m), "small", `Evict ${m.clientId}`),
        },
      ],
    },
    g.members,
  );

/** @param {Group} g @param {Member} m */
const evict = (g, m) =>
  dialog({
    title: `Evict ${m.clientId}?`,
    confirm: "Evict",
    content: h(
      "p",
      {},
      "The member is removed as if its session had timed out, and its partitions are reassigned. A running client rejoins on its next heartbeat.",
    ),
    run: () => post("group/evict", { group: g.name }, { member: m.id }).then(() => `Evicted ${m.clientId}.`),
  });

/** @param {Group} g */
const deleteGroup = (g) =>
  dialog({
    title: `Delete ${g.name}?`,
    confirm: "Delete group",
    danger: true,
    content: h(
      "p",
      {},
      "This permanently deletes the group's committed offsets. Consumers that join later start according to auto.offset.reset.",
    ),
    async run() {
      await remove("group", { group: g.name });
      location.hash = href("groups");
      return `Deleted group ${g.name}.`;
    },
  });
