// The dialogs that reset a group's offsets. They commit exactly the offsets shown in the preview.

import { get, post, reason } from "./api.js";
import { h, muted, notice, patch } from "./dom.js";
import { count, moment, number } from "./format.js";
import { dialog, field, input, select } from "./forms.js";

/** @typedef {import("./group.js").Group} Group */
/**
 * @typedef {{topic: string, partition: number, from: number, to: number, skipped: number, undecided?: number,
 *   lag: number, barrier?: {offset: number}}} Move
 */
/** @typedef {{moves: Move[], members: number, cooperative: boolean, assignorUnknown: boolean}} Plan */

const shownMoves = 100;

/** @param {Move} move */
function effect({ from, to, skipped, undecided }) {
  if (skipped < 0) return `replays ${undecided ? "up to " : ""}${number(-skipped)}`;
  return skipped === 0 && from === to ? muted("unchanged") : `skips ${undecided ? "up to " : ""}${number(skipped)}`;
}

/** @param {Move[]} moves */
function barrierWarning(moves) {
  const crossing = moves.filter((m) => m.barrier);
  if (crossing.length === 0) return null;
  const [{ topic, partition, barrier }] = crossing;
  const others = crossing.length > 1 ? `, and into those of ${count(crossing.length - 1, "more partition")}` : "";
  return notice(
    `This skips into the open transaction that starts at offset ${barrier?.offset} of ${topic}-${partition}${others}. ` +
      "A read_committed consumer still waits until it ends, and misses the skipped records if it commits. " +
      "Wait until it ends, or abort it.",
    "warn",
  );
}

/** @param {Plan} plan */
const planView = ({ moves, members, cooperative, assignorUnknown }) => [
  moves.length === 0
    ? notice("The group has no partitions yet. Enter a topic.", "warn")
    : h(
        "div",
        { class: "card plan", tabindex: 0, role: "group", "aria-label": "Planned changes" },
        h(
          "table",
          {},
          h(
            "thead",
            {},
            h(
              "tr",
              {},
              h("th", {}, "Partition"),
              h("th", "num", "Offset"),
              h("th", "num", "Effect"),
              h("th", "num s minor", "New lag"),
            ),
          ),
          h(
            "tbody",
            {},
            moves
              .slice(0, shownMoves)
              .map((m) =>
                h(
                  "tr",
                  {},
                  h("td", "wrap", `${m.topic} `, h("span", "partition", `P${m.partition}`)),
                  h("td", "num wrap", muted(`${m.from < 0 ? "none" : number(m.from)} → `), h("b", {}, number(m.to))),
                  h("td", "num wrap", effect(m)),
                  h("td", "num s minor", number(m.lag)),
                ),
              ),
          ),
        ),
        moves.length > shownMoves && h("div", "foot", `and ${count(moves.length - shownMoves, "more partition")}`),
      ),
  barrierWarning(moves),
  members === 0 &&
    moves.length > 0 &&
    notice(
      "Consumers that assign their own partitions, as Flink's do, aren't members of the group. " +
        "Stop them first, or they keep their positions and overwrite the new offsets.",
      "warn",
    ),
  members > 0 &&
    notice(
      `The group has ${count(members, "member")}. Offsets can only be reset in an empty group, so all are evicted first. ` +
        "Running clients rejoin and resume at the new offsets. Records they had not committed are read again. " +
        "A client that is stuck in its own code must be restarted. " +
        (cooperative ? "The reset waits up to 10 seconds for them to rejoin." : "") +
        (assignorUnknown
          ? "The group is rebalancing, so cooperative members may keep their own positions. " +
            "Wait until it is stable, or stop the clients first."
          : ""),
      "warn",
    ),
];

/**
 * @param {Group} g
 * @param {string} title
 * @param {string} confirm
 * @param {import("./dom.js").Child} fields
 * @param {() => import("./api.js").Query} query
 */
function planDialog(g, title, confirm, fields, query, path = "group/plan") {
  const view = h("div", { class: "stack", "aria-live": "polite" });
  /** @type {Plan | undefined} The plan that is currently displayed. */
  let plan;
  let request = new AbortController();
  const look = async () => {
    request.abort();
    const { signal } = (request = new AbortController());
    plan = undefined;
    try {
      /** @type {Plan} */
      const planned = await get(path, { group: g.name, ...query() }, signal);
      patch(view, planView((plan = planned)));
    } catch (problem) {
      if (!signal.aborted) patch(view, notice(reason(problem), "warn"));
    }
  };
  dialog({
    title,
    confirm,
    wide: true,
    content: [h("div", "stack", fields), view],
    changed: look,
    async run(warnings) {
      if (!plan) throw new Error("there are no changes to apply");
      const { moves, members } = plan;
      try {
        const { absent } = await post(
          "group/offsets",
          { group: g.name },
          { moves, evict: members > 0, relative: Boolean(query().relative) },
        );
        if (absent > 0)
          warnings.push(
            `${count(absent, "member")} did not rejoin. Restart those clients if they are still running, ` +
              "or they may overwrite the new offsets.",
          );
        return `Reset the offsets of ${g.name} in ${count(moves.length, "partition")}.`;
      } catch (problem) {
        await look();
        throw problem;
      }
    },
  });
}

/** @param {Group} g @param {import("./group.js").Progress} p @param {number} offset */
export const resumeAfter = (g, p, offset) =>
  planDialog(
    g,
    `Resume after offset ${offset}`,
    "Resume",
    h(
      "p",
      {},
      offset < p.next
        ? `Group ${g.name} has committed beyond this record. It resumes at the next one in ${p.topic}-${p.partition}. ` +
            "Its other partitions aren't reset, although it may have committed unprocessed records there too. "
        : `Group ${g.name} skips this record and all earlier ones that it hasn't committed, ` +
            `even if it hasn't processed them. They stay in ${p.topic}, where you can resend them. `,
      "Transaction markers and aborted records are not counted.",
    ),
    () => ({ topic: p.topic, partition: p.partition, offset, relative: 1, back: offset < p.next ? 1 : "" }),
    "group/plan/resume",
  );

/** @param {Group} g */
export function moveOffsets(g) {
  const topic = select(
    [["", "All topics"], ...g.topics.map((t) => /** @type {[string, string]} */ ([t, t]))],
    g.topics.length === 1 ? g.topics[0] : "",
  );
  const named = g.topics.length > 0 ? topic : input("", { required: true });
  const partition = input("", { type: "number", min: 0, placeholder: "All" });
  const to = select(
    [
      ["start", "Earliest"],
      ["end", "Latest"],
      ["time", "Timestamp"],
      ["offset", "Specific offset"],
      ["shift", "Shift by"],
    ],
    "start",
  );
  const at = input(
    moment(Date.now() - 3600e3)
      .slice(0, 19)
      .replace(" ", "T"),
    { type: "datetime-local", step: 1 },
  );
  const offset = input("0", { type: "number", min: 0 });
  const shift = input("1", { type: "number" });
  const details = {
    time: field("Time", at),
    offset: field("Offset", offset),
    shift: field("Records", shift, "A negative number moves back."),
  };
  planDialog(
    g,
    `Reset the offsets of ${g.name}`,
    "Reset offsets",
    [
      h("div", "row", field("Topic", named), field("Partition", partition)),
      h("div", "row", field("Reset to", to), Object.values(details)),
    ],
    () => {
      for (const [kind, element] of Object.entries(details)) element.hidden = kind !== to.value;
      // An invalid field blocks the form even if it is hidden.
      for (const [kind, control] of Object.entries({ time: at, offset, shift })) control.disabled = kind !== to.value;
      partition.disabled = !named.value;
      if (!offset.disabled && offset.validity.rangeUnderflow)
        throw new Error('an offset can\'t be negative. To move back, choose "Shift by"');
      const place =
        {
          time: at.value && new Date(at.value).toISOString(),
          offset: offset.value,
          shift: shift.value.replace(/^(?=\d)/, "+"),
        }[to.value] ?? to.value;
      return {
        topic: named.value.trim(),
        partition: named.value && partition.value,
        to: place,
        relative: to.value === "shift" ? 1 : "",
      };
    },
  );
}
