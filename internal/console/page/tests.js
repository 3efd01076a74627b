// Warnings and scenarios, and manual access to the test controls: faults, the clock, snapshots and reset.

import { call } from "./api.js";
import { badge, button, h, muted, patch } from "./dom.js";
import { addFault } from "./faults.js";
import { bytes, count, duration, moment, number, time } from "./format.js";
import { field, input } from "./forms.js";
import { table } from "./lists.js";
import { about } from "./page.js";
import { durationField, goDuration, controlDialog } from "./control.js";

/** @typedef {import("./dom.js").Child} Child */
/**
 * @typedef {import("./faults.js").Rule & {id: number, hits: number, left: number, partition?: number, transactionalId?:
 *   string, broker?: number}} Fault
 */
/** @typedef {{name: string, bytes: number, taken: string}} Snapshot */
/** @typedef {{now: string, ahead: string, frozen: boolean}} Clock */
/** @typedef {{kind: string, message: string, advice: string}} Warning */
/** @typedef {{warnings: Warning[], partial: boolean}} Warnings */
/** @typedef {{name: string, tookEffect: boolean, inProgress: boolean, summary: string}} Scenario */

/** @param {string} title @param {string} text @param {Child} actions @param {Child} [content] */
const section = (title, text, actions, content) =>
  h(
    "section",
    "card",
    h(
      "div",
      "bar padded",
      h("div", {}, h("h2", {}, title), h("p", "muted", text)),
      h("div", "actions", about.writes && actions),
    ),
    content,
  );

/**
 * An action without fields.
 * @param {string} title
 * @param {string} text
 * @param {import("./control.js").Step} step
 * @param {string} done
 */
const simple =
  (title, text, step, done, danger = false) =>
  () =>
    controlDialog(
      { title, confirm: title, danger, content: h("p", {}, text) },
      () => step,
      () => done,
    );

/** @param {import("./page.js").Page} page */
export function show(page) {
  const body = h("div", "stack");
  page.show(
    {
      title: "Tests",
      beside: h(
        "p",
        "summary muted",
        "Run test controls manually. Each action first shows the equivalent curl command and Go code.",
      ),
    },
    body,
  );
  page.load(
    [],
    async (signal) => {
      /** @param {string} path */
      const fetchJSON = (path) => call("GET", `v1/${path}`, undefined, { signal });
      /** @type {[Fault[], Clock, Snapshot[], Warnings, Scenario[]]} */
      const [faults, clock, snapshots, warnings, scenarios] = await Promise.all([
        fetchJSON("faults"),
        fetchJSON("clock"),
        fetchJSON("snapshots"),
        fetchJSON("warnings"),
        fetchJSON("scenarios"),
      ]);
      patch(
        body,
        warningSection(page, warnings),
        scenarios.length > 0 && scenarioSection(page, scenarios),
        faultSection(page, faults),
        clockSection(clock),
        snapshotSection(page, snapshots),
        section(
          "Reset",
          "Return the broker to its initial state. Clients stay connected.",
          button(
            "Reset broker",
            simple(
              "Reset broker",
              "This permanently deletes all topics, records, groups, schemas, users and settings. Faults are removed, and the clock returns to system time.",
              { method: "POST", path: "reset", go: "b.Reset(t)" },
              "The broker was reset.",
              true,
            ),
          ),
        ),
      );
    },
    1000,
  );
}

/** @param {import("./page.js").Page} page @param {Warnings} list */
const warningSection = (page, { warnings, partial }) =>
  section(
    "Warnings",
    `Probable mistakes of clients since the last reset.${partial ? " Only part of the traffic was examined." : ""}`,
    undefined,
    table(
      page,
      {
        label: "Warnings",
        key: (w) => w.message,
        empty: "There are no warnings.",
        columns: [
          { head: "What happened", look: "wrap", cell: (w) => w.message },
          { head: "What to change", look: "wrap", cell: (w) => w.advice },
        ],
      },
      warnings,
    ),
  );

/** @param {Scenario} s */
function scenarioBadge(s) {
  if (s.inProgress) return badge("in progress", "info");
  return s.tookEffect ? badge("took effect", "good") : badge("no effect");
}

/** @param {import("./page.js").Page} page @param {Scenario[]} scenarios */
const scenarioSection = (page, scenarios) =>
  section(
    "Scenarios",
    "The scenarios that tests have started since the last reset.",
    undefined,
    table(
      page,
      {
        label: "Scenarios",
        key: (s) => String(scenarios.indexOf(s)),
        empty: "There are no scenarios.",
        columns: [
          { head: "Name", look: "wrap", cell: (s) => [h("span", "name", s.name), scenarioBadge(s)] },
          { head: "Summary", look: "wrap", cell: (s) => s.summary },
        ],
      },
      scenarios,
    ),
  );

/** @param {Fault} f */
function effects(f) {
  const all = [
    f.error,
    f.delay && `delay ${f.delay}`,
    f.throttle && `throttle ${f.throttle}`,
    f.close && `disconnect ${f.close}`,
    f.noAnswer && "no response",
    f.observe && "observe only",
  ];
  /** Lets an error name wrap at its underscores on narrow screens. @param {string} text */
  const breakable = (text) => text.split(/(?=_)/).flatMap((word) => [h("wbr"), word]);
  return all.map((text) => text && badge(breakable(text), f.left === 0 ? "" : "warn"));
}

/** @param {import("./page.js").Page} page @param {Fault[]} faults */
const faultSection = (page, faults) =>
  section(
    "Faults",
    "Make matching requests fail, stall or disconnect.",
    [
      faults.length > 0 &&
        button(
          "Remove all",
          simple(
            "Remove all faults",
            "Requests are handled normally again.",
            { method: "DELETE", path: "faults", go: "b.RemoveFaults()" },
            "Removed all faults.",
          ),
        ),
      button("New fault", () => addFault(), "primary"),
    ],
    table(
      page,
      {
        label: "Faults",
        key: (f) => String(f.id),
        empty: "There are no faults.",
        columns: [
          {
            head: "Requests",
            look: "wrap",
            cell: (f) => [
              h("span", "name", f.api ?? "All"),
              h(
                "small",
                {},
                Object.entries({
                  topic: f.topic,
                  partition: f.partition,
                  group: f.group,
                  client: f.clientId,
                  transaction: f.transactionalId,
                  broker: f.broker,
                })
                  .filter(([, v]) => v !== undefined)
                  .map((pair) => pair.join(" "))
                  .join(", "),
              ),
            ],
          },
          { head: "Effect", look: "wrap", cell: effects },
          { head: "Hits", look: "num s minor", cell: (f) => number(f.hits) },
          { head: "Remaining", look: "num s minor", cell: (f) => (f.left < 0 ? "all" : number(f.left)) },
          {
            head: "Actions",
            look: "s do",
            cell: (f) =>
              about.writes &&
              button(
                "Remove",
                simple(
                  "Remove fault",
                  `Fault ${f.id} has hit ${count(f.hits, "request")}.`,
                  { method: "DELETE", path: `faults/${f.id}`, go: "f.Remove() // f is what b.Fail returned" },
                  "Removed the fault.",
                ),
                "small",
                `Remove fault ${f.id}`,
              ),
          },
        ],
      },
      faults,
    ),
  );

/** @param {string} text A Go duration, such as -1h2m3.5s. Durations below a second yield 0. */
function millisOf(text) {
  const [, sign, hours = 0, minutes = 0, seconds = 0] = /^(-?)(?:(\d+)h)?(?:(\d+)m)?([\d.]+)s$/.exec(text) ?? [];
  return (sign ? -1000 : 1000) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds));
}

/** @param {Clock} clock */
function clockSection(clock) {
  /** @param {string} title @param {"Freeze" | "Resume" | "Reset"} verb @param {string} text */
  const move = (title, verb, text) =>
    button(
      title,
      simple(
        title,
        text,
        { method: "POST", path: "clock", body: { [verb.toLowerCase()]: true }, go: `b.Clock().${verb}(t)` },
        "Updated the clock.",
      ),
    );
  const ahead = millisOf(clock.ahead);
  const moved = Math.abs(ahead) >= 1000;
  return section(
    "Clock",
    "The time used for sessions, transactions, retention and timestamps.",
    [
      (moved || clock.frozen) && move("Reset clock", "Reset", "The clock returns to system time and is no longer frozen."),
      clock.frozen
        ? move("Resume", "Resume", "The clock continues from its current time.")
        : move("Freeze", "Freeze", "The clock stops, so no session times out while you are debugging."),
      button("Advance", advance),
    ],
    h(
      "p",
      "clock",
      moment(Date.parse(clock.now)).slice(0, 19),
      clock.frozen && badge("frozen", "info"),
      moved &&
        badge(`${duration(Math.round(Math.abs(ahead) / 1000) * 1000)} ${ahead < 0 ? "behind" : "ahead"}`, "warn"),
    ),
  );
}

function advance() {
  const by = input("1h", durationField);
  controlDialog(
    {
      title: "Advance the clock",
      confirm: "Advance",
      content: field(
        "By",
        by,
        "For example 45s, 1h30m or 7d. Timeouts within that period take effect: sessions expire and retention deletes records.",
      ),
    },
    () => ({
      method: "POST",
      path: "clock",
      body: { advance: by.value },
      go: `b.Clock().Advance(t, ${goDuration(by.value)})`,
    }),
    (clock) => `Advanced the clock: ${clock.due.summary}.`,
  );
}

/** @param {import("./page.js").Page} page @param {Snapshot[]} snapshots */
function snapshotSection(page, snapshots) {
  /** @param {string} name */
  const path = (name) => `snapshots/${encodeURIComponent(name)}`;
  const take = () => {
    const name = input("filled", { required: true });
    controlDialog(
      {
        title: "Take a snapshot",
        confirm: "Take snapshot",
        content: field("Name", name, "Replaces an existing snapshot with the same name."),
      },
      () => ({ method: "PUT", path: path(name.value), go: "snapshot := b.Snapshot(t)" }),
      () => "Took the snapshot.",
    );
  };
  return section(
    "Snapshots",
    "Save the broker's complete state and restore it later.",
    button("Take snapshot", take),
    table(
      page,
      {
        label: "Snapshots",
        key: (s) => s.name,
        empty: "There are no snapshots.",
        columns: [
          {
            head: "Name",
            look: "wrap",
            cell: (s) => h("a", { href: `v1/${path(s.name)}`, download: `${s.name}.tar`, title: "Download" }, s.name),
          },
          { head: "Taken", look: "time minor", cell: (s) => muted(time(Date.parse(s.taken)).replace(/\.\d+$/, "")) },
          { head: "Size", look: "num s minor", cell: (s) => bytes(s.bytes) },
          {
            head: "Actions",
            look: "l do",
            cell: (s) =>
              about.writes && [
                button(
                  "Restore",
                  simple(
                    "Restore snapshot",
                    `This restores snapshot ${s.name}. All later changes are permanently lost.`,
                    { method: "POST", path: `${path(s.name)}/restore`, go: "b.Restore(t, snapshot)" },
                    "Restored the snapshot.",
                    true,
                  ),
                  "small",
                  `Restore ${s.name}`,
                ),
                button(
                  "Delete",
                  simple(
                    "Delete snapshot",
                    `This permanently deletes snapshot ${s.name}.`,
                    { method: "DELETE", path: path(s.name), go: "snapshot = nil // in Go, a snapshot is a []byte" },
                    "Deleted the snapshot.",
                    true,
                  ),
                  "small",
                  `Delete ${s.name}`,
                ),
              ],
          },
        ],
      },
      snapshots,
    ),
  );
}
