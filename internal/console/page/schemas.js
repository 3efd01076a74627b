// The subjects of the schema registry.

import { call, get } from "./api.js";
import { badge, button, h, muted, patch } from "./dom.js";
import { listTotal, pagedTable, searchField } from "./lists.js";
import { about, href, link } from "./page.js";
import { registerSchema } from "./subject.js";

/** @typedef {{subject: string, version: number, id: number, schemaType?: string, topic?: string}} Subject */

/** @param {import("./page.js").Page} page */
export function show(page) {
  const total = h("span", { class: "total", role: "status" });
  const list = h("div", "card");
  page.show(
    {
      title: "Schemas",
      beside: total,
      actions: about.writes && button("New schema", () => registerSchema(), "primary"),
    },
    h("div", "filters", searchField(page, "Search subjects")),
    list,
  );
  page.load(
    ["q", "skip", "id"],
    async (signal) => {
      if (page.get("id")) {
        // A record links here by schema ID, so look up a subject that has this schema.
        /** @type {Subject[]} */
        const [used] = await call("GET", `registry/schemas/ids/${Number(page.get("id"))}/versions`, undefined, {
          signal,
        });
        if (!used) throw new Error(`no subject has schema ${page.get("id")} any more`);
        return location.replace(href("schemas", used.subject, { version: used.version }));
      }
      /** @type {import("./api.js").List<Subject>} */
      const found = await get("subjects", page.pick("q", "skip"), signal);
      patch(total, listTotal(page, found));
      patch(
        list,
        pagedTable(
          page,
          {
            label: "Subjects",
            key: (s) => s.subject,
            open: (s) => href("schemas", s.subject),
            empty: page.get("q")
              ? "No subject matches."
              : "There are no schemas yet. They appear here as producers register them.",
            columns: [
              { head: "Subject", look: "wrap", cell: (s) => s.subject },
              { head: "Type", look: "m", cell: (s) => s.version > 0 && badge(s.schemaType ?? "AVRO", "info") },
              { head: "Topic", look: "minor", cell: (s) => s.topic && link("topics", s.topic) },
              { head: "Version", look: "num s minor", cell: (s) => s.version || "" },
              { head: "ID", look: "num s minor", cell: (s) => muted(s.id || "") },
            ],
          },
          found,
        ),
      );
    },
    5000,
  );
}
