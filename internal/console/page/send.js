// The dialog that produces a new record, or a copy of an existing one.

import { get, post, reason } from "./api.js";
import { indented } from "./code.js";
import { numberForms } from "./datum.js";
import { button, h, icon, notice, patch } from "./dom.js";
import { bytes } from "./format.js";
import { dialog, field, input, select } from "./forms.js";
import { about, link } from "./page.js";
import { subjectField } from "./subject_field.js";

/** @typedef {import("./datum.js").Datum} Datum */
/** @typedef {import("./record.js").Opened} Opened */

/** The height to which a text area grows for a skeleton. */
const maxRows = 14;

/**
 * Fills a text area, and returns a function that reads it. A text area turns each line break into LF, so the function
 * follows the edits, and keeps the original line breaks. New ones are like the first.
 * @param {HTMLTextAreaElement} area @param {string} original
 */
function keepLineBreaks(area, original) {
  area.value = original;
  const lineBreak = /\r\n?|\n/.exec(original)?.[0] ?? "\n";
  /** @type {string[]} The original of each character in shown. */
  let exact = original.match(/\r\n|[^]/g) ?? [];
  let shown = area.value;
  function read() {
    const now = area.value;
    const shorter = Math.min(now.length, shown.length);
    let [head, tail] = [0, 0];
    while (head < shorter && now[head] === shown[head]) head++;
    while (head + tail < shorter && now.at(-1 - tail) === shown.at(-1 - tail)) tail++;
    const typed = now
      .slice(head, now.length - tail)
      .split("")
      .map((c) => (c === "\n" ? lineBreak : c));
    exact = exact.slice(0, head).concat(typed, exact.slice(shown.length - tail));
    shown = now;
    return exact.join("");
  }
  if (!original.includes("\r")) return () => area.value;
  area.addEventListener("input", read);
  return read;
}

/** @param {number} rows @param {import("./dom.js").Attributes} more */
const textArea = (rows, more) => h("textarea", { rows, spellcheck: "false", autocapitalize: "off", ...more });

/**
 * The fields of a key or value. When a record is resent, unedited parts keep their bytes.
 * @param {"Key" | "Value"} label @param {string} topic
 * @param {string} format The topic's format, or "". @param {Datum} [was]
 */
function partFields(label, topic, format, was) {
  const numberForm = format in numberForms ? format : "";
  /** @type {[string, string][]} */
  const forms = [
    ["text", "Text"],
    ["json", "JSON"],
    ["hex", "Hex"],
    ["base64", "Base64"],
  ];
  for (const [form, { label }] of Object.entries(numberForms)) forms.push([form, label]);
  forms.push(["null", "Null"]);
  if (about.schemas) forms.splice(2, 0, ["schema", "JSON with schema"]);
  if (was?.cut) forms.unshift(["before", "Unchanged"]);
  const form = select(forms, was?.cut ? "before" : (was?.form ?? (numberForm || "text")), `${label} as`);
  const text = textArea(label === "Key" ? 1 : 8, { class: "mono" });
  const readText = keepLineBreaks(text, !was || was.cut ? "" : was.form === "schema" ? indented(was.text) : was.text);
  /** Whether the format is decided. Until then, it follows the topic's subject. */
  let chosen = Boolean(was || numberForm);
  let usualSubject = `${topic}-${label.toLowerCase()}`;
  const subjects = subjectField(usualSubject, (found) => {
    messageField.hidden = Boolean(found) && found?.schemaType !== "PROTOBUF";
    if (!chosen) form.value = found ? "schema" : "text";
    changed();
  });
  const subject = subjects.control;
  const message = input(was?.schema?.type === "PROTOBUF" ? was.schema.name : "", {
    placeholder: "First in the schema",
  });
  const messageField = field("Protobuf message", message);
  const problem = h("div", { role: "alert" });
  let [typed, filled] = ["", ""];
  const undo = button("Restore my text", () => {
    [text.value, undo.hidden] = [typed, true];
    text.focus();
  });
  undo.hidden = true;
  async function fillSkeleton() {
    patch(problem);
    try {
      const skeleton = await get("skeleton", { subject: subject.value.trim(), message: message.value.trim() });
      if (text.value.trim() && text.value !== filled) [typed, undo.hidden] = [text.value, false];
      text.value = filled = indented(skeleton.text);
      text.rows = Math.min(Math.max(text.rows, text.value.split("\n").length), maxRows);
      text.setSelectionRange(0, 0);
      text.focus();
    } catch (why) {
      patch(problem, notice(reason(why)));
    }
  }
  const skeleton = button("Fill in a skeleton", fillSkeleton);
  skeleton.title = `Replaces the ${label.toLowerCase()} with the fields of the subject's latest schema`;
  const schema = h(
    "div",
    {},
    h("div", "row ends", field(`${label} subject`, subject), messageField, skeleton, undo),
    subjects.suggestions,
    problem,
  );
  const state = () => JSON.stringify([form.value, text.value, subject.value === usualSubject, message.value]);
  const untouched = state();
  for (const control of [form, subject]) control.addEventListener("input", () => (chosen = true));
  text.addEventListener("input", () => {
    if (form.value === "null" || form.value === "before") form.value = "text";
  });
  if (about.schemas) subjects.lookUp();
  function changed() {
    schema.hidden = form.value !== "schema";
    /** @type {Record<string, string>} */
    const placeholders = { before: `The original ${bytes(was?.bytes ?? 0)}, too large to show`, null: "null" };
    text.placeholder = placeholders[form.value] ?? (label === "Value" ? "" : was ? "Empty" : "None");
    if (form.value in placeholders) text.value = "";
  }
  const box = field(label, text);
  box.classList.add("with-form");
  box.insertBefore(form, text);
  return {
    element: h("div", "stack", box, schema),
    text,
    changed,
    /** The subject follows the topic, unless the user has entered another. @param {string} name */
    setTopic(name) {
      const follows = subject.value === usualSubject;
      usualSubject = `${name}-${label.toLowerCase()}`;
      if (follows) subject.value = usualSubject;
      if (about.schemas) subjects.lookUp();
    },
    async entered() {
      if (was && state() === untouched) return { form: "before" };
      if (text.placeholder === "None" && text.value === "") return { form: "null" };
      if (!chosen)
        await subjects.settled().catch((why) => {
          chosen = true;
          throw new Error(
            `nothing was sent, because it is unknown whether ${usualSubject} exists. ` +
              `Check the format, and send again. ${reason(why)}`,
          );
        });
      return { form: form.value, text: readText(), subject: subject.value.trim(), message: message.value.trim() };
    },
  };
}

/** @param {Opened["headers"]} had */
function headerFields(had) {
  const rows = h("div", "headers");
  /** @type {Map<Element, () => object | null>} */
  const readers = new Map();
  /** @param {Opened["headers"][number]} [was] @param {number} [before] */
  const add = (was, before) => {
    const name = input(was?.name.text, { "aria-label": "Header name", placeholder: "Name" });
    const value = textArea(1, {
      "aria-label": "Header value",
      placeholder: was?.value.form === "null" ? "null" : "Value",
      readonly: was?.value.cut,
    });
    const readValue = keepLineBreaks(value, was?.value.text ?? "");
    value.rows = Math.min(value.value.split("\n").length, maxRows);
    const untouched = [name.value, value.value];
    const row = h(
      "div",
      "row",
      name,
      value,
      button(
        icon("close"),
        () => {
          row.remove();
          more.focus();
        },
        "plain",
        "Remove header",
      ),
    );
    name.readOnly = Boolean(was?.name.cut);
    readers.set(row, () => {
      if (!was && !name.value && !value.value) return null;
      const form = was?.value.form === "hex" ? "hex" : "text";
      return {
        before,
        name: was && name.value === untouched[0] ? null : name.value,
        value: was && value.value === untouched[1] ? null : { form, text: readValue() },
      };
    });
    rows.append(row);
    return name;
  };
  const more = button("Add a header", () => add().focus(), "small");
  had.forEach(add);
  return {
    element: h("fieldset", {}, h("legend", {}, "Headers"), rows, more),
    entered: () => [...rows.children].map((row) => readers.get(row)?.()).filter(Boolean),
  };
}

/**
 * @param {string} topic @param {{keyAs: string, valueAs: string}} formats The topic's formats.
 * @param {Opened} [was] The record to resend.
 */
export function sendRecord(topic, formats, was) {
  const to = input(topic, { required: true });
  const partition = input(was?.partition ?? "", { type: "number", min: 0, max: 2 ** 31 - 1, placeholder: "By key" });
  to.oninput = () => {
    partition.value = "";
    for (const part of [key, value]) part.setTopic(to.value.trim());
  };
  const key = partFields("Key", topic, formats.keyAs, was?.key);
  const value = partFields("Value", topic, formats.valueAs, was?.value);
  const headers = headerFields(was?.headers ?? []);
  value.text.autofocus = true;
  dialog({
    title: was ? "Resend" : "Send a record",
    confirm: "Send",
    lost: "The record may have been written, so check the topic before you send it again.",
    wide: true,
    content: [
      was &&
        h(
          "p",
          {},
          `This writes a new record with the current timestamp. Fields you do not edit are copied unchanged from the record at offset ${was.offset}.`,
        ),
      h("div", "row", field("Topic", to), field("Partition", partition)),
      key.element,
      value.element,
      headers.element,
    ],
    changed() {
      key.changed();
      value.changed();
    },
    async run() {
      const name = to.value.trim();
      /** @type {{partition: number, offset: number}} */
      const at = await post(
        "records",
        { topic: name },
        {
          partition: partition.value === "" ? null : Number(partition.value),
          key: await key.entered(),
          value: await value.entered(),
          headers: headers.entered(),
          again: was && { topic, partition: was.partition, offset: was.offset, digest: was.digest },
        },
      );
      return [
        "Sent to ",
        link(
          "topics",
          name,
          { record: `${at.partition}:${at.offset}` },
          `partition ${at.partition}, offset ${at.offset}`,
        ),
        ".",
      ];
    },
  });
}
