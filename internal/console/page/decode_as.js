// The dialog that chooses a schema for the keys or values of a topic that have no schema ID.

import { post } from "./api.js";
import { schemaChoice } from "./datum.js";
import { h } from "./dom.js";
import { setLayout } from "./fields.js";
import { dialog, field, input } from "./forms.js";
import { subjectField, versionMenu } from "./subject_field.js";

/** @param {import("./page.js").Page} page @param {string} part "key" or "value" */
export function decodeAs(page, part) {
  const param = `${part}As`;
  const current = schemaChoice(page.get(param));
  const version = versionMenu();
  version.choose(current?.version ?? "latest");
  const message = input(current?.message, { placeholder: "First in the schema" });
  const messageField = field("Protobuf message", message);
  messageField.hidden = !current?.message;
  const subject = subjectField(current?.subject ?? `${page.name}-${part}`, async (found, signal) => {
    await version.load(found, signal);
    messageField.hidden = found?.schemaType !== "PROTOBUF";
  });
  subject.control.addEventListener("input", () => version.choose("latest"));
  subject.control.required = true;
  subject.lookUp();
  dialog({
    title: `Decode ${part}s as`,
    confirm: "Decode",
    content: [
      h(
        "p",
        {},
        `The schema applies to this topic's ${part}s that no schema ID decodes. Only this browser remembers the choice.`,
      ),
      field("Subject", subject.control),
      subject.suggestions,
      field("Version", version.control),
      messageField,
    ],
    lost: "Try again.",
    async run() {
      await subject.settled();
      const name = messageField.hidden ? "" : message.value.trim();
      const format = `schema:${version.control.value}:${name}:${subject.control.value.trim()}`;
      await post("records/search", { topic: page.name, [param]: format }, { rest: {} }); // rejects a wrong choice
      setLayout(page, param, [format]);
      return `Decoding ${part}s with ${subject.control.value.trim()}.`;
    },
  });
}
