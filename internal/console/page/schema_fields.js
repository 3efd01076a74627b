// The fields of the send dialog that select the schema of a key or value, and the place of its ID.

import { get, reason } from "./api.js";
import { indented } from "./code.js";
import { schemaChoice } from "./datum.js";
import { button, h, notice, patch } from "./dom.js";
import { field, input, select } from "./forms.js";
import { about } from "./page.js";
import { subjectField, versionMenu } from "./subject_field.js";

/** The height to which a text area grows for a skeleton. */
const maxRows = 14;

/** @type {[string, string][]} */
const placements = [
  ["payload", "Before the payload"],
  ["header", "In a header"],
  ["none", "None"],
];

/**
 * The buttons that fill a text area with the fields of a schema, and undo that.
 * @param {string} noun @param {HTMLTextAreaElement} text @param {() => Record<string, string>} query
 */
function skeletonButtons(noun, text, query) {
  const problem = h("div", { role: "alert" });
  let [typed, filled] = ["", ""];
  /** @param {string} value */
  function replace(value) {
    text.value = value;
    text.dispatchEvent(new Event("input", { bubbles: true }));
    text.setSelectionRange(0, 0);
    text.focus();
  }
  const undo = button("Restore my text", () => {
    undo.hidden = true;
    replace(typed);
  });
  undo.hidden = true;
  const fill = button("Fill in a skeleton", async () => {
    patch(problem);
    try {
      const skeleton = await get("skeleton", query());
      if (text.value.trim() && text.value !== filled) [typed, undo.hidden] = [text.value, false];
      replace((filled = indented(skeleton.text)));
      text.rows = Math.min(Math.max(text.rows, text.value.split("\n").length), maxRows);
    } catch (why) {
      patch(problem, notice(reason(why)));
    }
  });
  fill.title = `Replaces the ${noun} with the fields of the schema`;
  return { buttons: [fill, undo], problem };
}

/**
 * A resent key or value keeps the schema that has decoded it, in any topic. Otherwise, the fields follow the topic
 * until the user changes them.
 * @param {"Key" | "Value"} label @param {HTMLTextAreaElement} text
 * @param {import("./datum.js").Datum | undefined} was
 * @param {(hasSubject: boolean) => unknown} looked Called with the result of each lookup of the subject.
 */
export function schemaFields(label, text, was, looked) {
  const noun = label.toLowerCase();
  const had = was?.schema?.type ? was.schema : undefined;
  const hasOwn = Boolean(had && !had.chosen);
  const source = select(
    [
      ["own", `Its own: ${had?.name ? `${had.name}, ` : ""}schema ${had?.id}`],
      ["subject", "From a subject"],
    ],
    hasOwn ? "own" : "subject",
  );
  const sourceField = field(`${label} schema`, source);
  sourceField.hidden = !hasOwn;
  const version = versionMenu();
  const message = input(had?.type === "PROTOBUF" ? had.name : "", { placeholder: "First in the schema" });
  const messageField = field("Protobuf message", message);
  const placement = select(placements, had?.placement ?? "payload");
  const subject = subjectField("", (found, signal) => {
    messageField.hidden = Boolean(found) && found?.schemaType !== "PROTOBUF";
    looked(Boolean(found));
    version.load(found, signal).catch(() => {}); // the chosen version works without the others
  });

  const named = () => ({
    subject: subject.control.value.trim(),
    version: version.control.value,
    message: message.value.trim(),
  });
  const skeleton = skeletonButtons(noun, text, named);
  const fields = [field(`${label} subject`, subject.control), field(`${label} version`, version.control), messageField];
  const ofSubject = h("div", {}, h("div", "row ends", fields, skeleton.buttons), subject.suggestions, skeleton.problem);
  ofSubject.hidden = hasOwn;
  source.addEventListener("input", () => (ofSubject.hidden = source.value === "own"));

  let [schemaFollows, placementFollows] = [true, !had];
  for (const control of [subject.control, version.control, message])
    control.addEventListener("input", () => (schemaFollows = false));
  subject.control.addEventListener("input", () => version.choose("latest"));
  placement.addEventListener("input", () => (placementFollows = false));

  const entered = () => ({ ...named(), own: source.value === "own", placement: placement.value });
  return {
    element: h("div", "stack", h("div", "row ends", sourceField, field(`${label} schema ID`, placement)), ofSubject),
    entered,
    settled: subject.settled,
    /** What the user has chosen, without what follows the topic. */
    state: () => [source.value, placementFollows || placement.value, (schemaFollows && !had?.chosen) || named()],
    /** @param {string} topic @param {string} format The topic's format, or "". */
    setTopic(topic, format) {
      const choice = schemaChoice(format);
      if (schemaFollows) {
        subject.control.value = choice?.subject ?? `${topic}-${noun}`;
        version.choose(choice?.version ?? "latest");
        if (!had) message.value = choice?.message ?? "";
      }
      if (had?.chosen) schemaFollows = false;
      if (placementFollows) placement.value = choice ? "none" : "payload";
      if (about.schemas) subject.lookUp();
    },
  };
}
