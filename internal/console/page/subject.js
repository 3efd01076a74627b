// One subject: its versions, their differences, and a form to add one.

import { call, Failure } from "./api.js";
import { indented, jsonBlock, textBlock } from "./code.js";
import { badge, button, facts, h, patch } from "./dom.js";
import { words } from "./format.js";
import { copy, dialog, field, input, select } from "./forms.js";
import { about, href, link } from "./page.js";

/**
 * @typedef {{subject: string, version: number, id: number, schemaType?: string, schema: string, references?: {name:
 *   string, subject: string, version: number}[]}} Version
 */

/** Schemas with more than maxComparedLines lines get no diff. At most shownVersions versions have a tab. */
const maxComparedLines = 2000;
const shownVersions = 30;

/** @param {string} subject */
export const versionsOf = (subject) => `registry/subjects/${encodeURIComponent(subject)}/versions`;

/** @param {Version} v */
const textOf = (v) => (v.schemaType === "PROTOBUF" ? v.schema : indented(v.schema));

/** @param {import("./page.js").Page} page */
export function show(page) {
  const subject = page.name ?? "";
  const [summary, actions, body] = [h("div", "summary"), h("div", "actions"), h("div", "stack", h("div", "card"))];
  page.show({ title: subject, parent: "Schemas", beside: summary, actions }, body);
  page.load(
    ["version", "changes"],
    async (signal) => {
      /** @param {string} path */
      const fetchJSON = (path) => call("GET", path, undefined, { signal });
      /** @type {[number[], Version, {compatibilityLevel?: string}]} */
      const [all, v, config] = await Promise.all([
        fetchJSON(versionsOf(subject)),
        fetchJSON(`${versionsOf(subject)}/${Number(page.get("version")) || "latest"}`),
        fetchJSON(`registry/config/${encodeURIComponent(subject)}?defaultToGlobal=true`).catch(() => ({})),
      ]);
      const at = all.indexOf(v.version);
      /** @type {Version | undefined} */
      const before =
        at > 0 && page.get("changes") ? await fetchJSON(`${versionsOf(subject)}/${all[at - 1]}`) : undefined;
      const from = Math.max(0, Math.min(at - shownVersions / 2, all.length - shownVersions));
      patch(
        summary,
        badge(v.schemaType ?? "AVRO", "info"),
        facts(
          [
            ["ID", v.id],
            ["Compatibility", words(config.compatibilityLevel ?? "")],
          ],
          "inline",
        ),
      );
      patch(
        actions,
        button("Copy", () => copy(v.schema)),
        about.writes && button("New version", () => registerSchema(v), "primary"),
      );
      patch(
        body,
        h(
          "nav",
          { class: "tabs", "aria-label": "Versions" },
          all
            .slice(from, from + shownVersions)
            .toReversed()
            .map((n) =>
              h("a", { href: page.with({ version: n }), "aria-current": n === v.version && "page" }, `Version ${n}`),
            ),
        ),
        at > 0 &&
          h(
            "div",
            "actions",
            h(
              "a",
              { class: "button small", href: page.with({ changes: before ? "" : 1 }) },
              before ? "Hide changes" : `Show changes since version ${all[at - 1]}`,
            ),
          ),
        facts(
          (v.references ?? []).map((r) => [
            r.name,
            link("schemas", r.subject, { version: r.version }, `${r.subject}, version ${r.version}`),
          ]),
        ),
        h(
          "div",
          "card whole",
          before
            ? changes(textOf(before), textOf(v))
            : v.schemaType === "PROTOBUF"
              ? textBlock("Schema", v.schema)
              : jsonBlock("Schema", v.schema),
        ),
      );
    },
    10_000,
  );
}

/** A line diff, with removed and added lines marked. @param {string} before @param {string} after */
function changes(before, after) {
  const [a, b] = [before.split("\n"), after.split("\n")];
  if (Math.max(a.length, b.length) > maxComparedLines)
    return h("div", "empty", "These versions are too long to compare.");
  // common[i][j] is the length of the longest common subsequence of a[i:] and b[j:].
  const common = Array.from({ length: a.length + 1 }, () => new Uint16Array(b.length + 1));
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--)
      common[i][j] = a[i] === b[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
  }
  const lines = [];
  for (let i = 0, j = 0; i < a.length || j < b.length;) {
    if (a[i] === b[j]) {
      lines.push(`  ${a[i++]}\n`);
      j++;
    } else if (j === b.length || (i < a.length && common[i + 1][j] >= common[i][j + 1]))
      lines.push(h("del", {}, `- ${a[i++]}\n`));
    else lines.push(h("ins", {}, `+ ${b[j++]}\n`));
  }
  return h("pre", { tabindex: 0, role: "group", "aria-label": "Changes" }, lines);
}

/** A long message is cut off within the old schema. @param {unknown} problem @returns {never} */
function withoutOldSchema(problem) {
  if (problem instanceof Failure)
    problem.message = problem.message.replace(/, \{oldSchema: '.*?('\}(?=, \{compatibility: '\w+'\}\]$)|$)/s, "");
  throw problem;
}

/** @param {Version} [last] The version that prefills the form. */
export function registerSchema(last) {
  const subject = input(last?.subject, { required: true, placeholder: "orders-value" });
  const type = select(
    [
      ["AVRO", "Avro"],
      ["PROTOBUF", "Protobuf"],
      ["JSON", "JSON Schema"],
    ],
    last?.schemaType ?? "AVRO",
  );
  const text = h("textarea", { rows: 16, required: true, spellcheck: "false", class: "mono" }, last && textOf(last));
  dialog({
    title: last ? "New version" : "New schema",
    confirm: "Register",
    wide: true,
    content: [
      h("div", "row", field("Subject", subject), field("Type", type)),
      field("Schema", text, "The registry rejects an incompatible schema and reports why."),
    ],
    async run() {
      const name = subject.value.trim();
      if (!name) throw new Error("enter a subject, such as orders-value");
      /** @type {number[]} */
      const existing = await call("GET", versionsOf(name)).catch((problem) => {
        if (problem instanceof Failure && problem.status === 404) return [];
        throw problem;
      });
      const { id, version } = await call("POST", versionsOf(name), {
        schema: text.value,
        schemaType: type.value,
        references: last?.references,
      }).catch(withoutOldSchema);
      const isOld = existing.includes(version);
      location.hash = href("schemas", name, isOld ? { version } : {});
      return isOld
        ? `Nothing was changed: this schema is already version ${version}, with ID ${id}.`
        : `Registered the schema with ID ${id}.`;
    },
  });
}
