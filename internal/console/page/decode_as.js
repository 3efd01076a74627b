// The dialog that chooses a schema for the keys or values of a topic that have no schema ID.

import { call, post } from "./api.js";
import { schemaChoice } from "./datum.js";
import { h, patch } from "./dom.js";
import { setLayout } from "./fields.js";
import { dialog, field, input, select } from "./forms.js";
import { subjectField } from "./subject_field.js";
import { versionsOf } from "./subject.js";

/** @param {import("./page.js").Page} page @param {string} part "key" or "value" */
export function decodeAs(page, part) {
  const param = `${part}As`;
  const current = schemaChoice(page.get(param));
  const version = select([["latest", "Latest"]]);
  const message = input(current?.message, { placeholder: "First in the schema" });
  const messageField = field("Protobuf message", message);
  messageField.hidden = !current?.message;
  const subject = subjectField(current?.subject ?? `${page.name}-${part}`, async (found, signal) => {
    /** @type {number[]} */
    const all = found ? await call("GET", versionsOf(found.subject), undefined, { signal }) : [];
    const options = ["latest", ...all.toReversed().map(String)];
    patch(
      version,
      options.map((value) => h("option", { value }, value === "latest" ? "Latest" : value)),
    );
    version.value =
      found?.subject === current?.subject && options.includes(current?.version ?? "")
        ? (current?.version ?? "")
        : "latest";
    messageField.hidden = found?.schemaType !== "PROTOBUF";
  });
  subject.control.required = true;
  subject.lookUp();
  dialog({
    title: `Decode ${part}s as`,
    confirm: "Decode",
    content: [
      h(
        "p",
        {},
        `The schema applies to this topic's ${part}s that have no known schema ID. Only this browser remembers the choice.`,
      ),
      field("Subject", subject.control),
      subject.suggestions,
      field("Version", version),
      messageField,
    ],
    lost: "Try again.",
    async run() {
      await subject.settled();
      const name = messageField.hidden ? "" : message.value.trim();
      const format = `schema:${version.value}:${name}:${subject.control.value.trim()}`;
      await post("records/search", { topic: page.name, [param]: format }, { rest: {} }); // rejects a wrong choice
      setLayout(page, param, [format]);
      return `Decoding ${part}s with ${subject.control.value.trim()}.`;
    },
  });
}
