// The dialog that produces a new record, or a copy of an existing one.

import { post, reason } from "./api.js";
import { indented } from "./code.js";
import { byteForms, converted } from "./convert.js";
import { numberForms, schemaChoice } from "./datum.js";
import { button, h, icon, muted } from "./dom.js";
import { topicFormats } from "./fields.js";
import { bytes } from "./format.js";
import { dialog, field, input, select } from "./forms.js";
import { about, link } from "./page.js";
import { schemaFields } from "./schema_fields.js";

/** @typedef {import("./datum.js").Datum} Datum */
/** @typedef {import("./record.js").Opened} Opened */

/** The height to which a text area grows for the text of a resent record. */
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

/** Returns the form that a topic's format asks for, if any. @param {string} format */
const formOf = (format) => (format in numberForms ? format : schemaChoice(format) && "schema");

/**
 * The fields of a key or value. When a record is resent, unedited parts keep their bytes.
 * @param {"Key" | "Value"} label @param {string} topic
 * @param {string} format The topic's format, or "". @param {Datum} [was]
 */
function partFields(label, topic, format, was) {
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
  const form = select(forms, was?.cut ? "before" : (was?.form ?? formOf(format) ?? "text"), `${label} as`);
  const text = textArea(label === "Key" ? 1 : 8, { class: "mono" });
  const readText = keepLineBreaks(text, !was || was.cut ? "" : was.form === "schema" ? indented(was.text) : was.text);
  if (was?.form === "schema") text.rows = Math.min(Math.max(text.rows, text.value.split("\n").length), maxRows);
  /** Whether the form is decided. Until then, it follows the topic's format, or else its subject. */
  let chosen = Boolean(was);
  let hasSubject = false;
  /** The form that the text is in. */
  let textForm = form.value;
  /** @type {{form: string, text: string} | undefined} What was entered before the form was changed. */
  let source;
  /** @param {string} to */
  const setForm = (to) => (form.value = textForm = to);
  const followTopic = () => chosen || setForm(formOf(format) ?? (hasSubject ? "schema" : "text"));
  const schema = schemaFields(label, text, was, (found) => {
    hasSubject = found;
    followTopic();
    changed();
  });
  schema.setTopic(topic, format);
  const state = () => JSON.stringify([form.value, text.value, schema.state()]);
  const untouched = state();
  const isEdited = () => state() !== untouched;
  schema.element.addEventListener("input", () => (chosen = true));
  form.addEventListener("input", () => {
    // Text is only the default. What was typed before any form was chosen is meant in the first form that gives it
    // other bytes, because the arrow keys pass JSON on their way to Hex.
    source ??= { form: !chosen && textForm === "text" ? "" : textForm, text: readText() };
    if (!source.form && (byteForms.includes(form.value) || form.value in numberForms)) source.form = form.value;
    text.value = converted(source.text, source.form || "text", form.value);
    textForm = form.value;
    chosen = true;
  });
  text.addEventListener("input", () => {
    source = undefined;
    if (form.value !== "null" && form.value !== "before") return;
    chosen = Boolean(was && was.form !== "null");
    if (was && chosen) setForm(was.form);
    followTopic();
  });
  function changed() {
    schema.element.hidden = form.value !== "schema";
    /** @type {Record<string, string>} */
    const placeholders = { before: `The original ${bytes(was?.bytes ?? 0)}, too large to show`, null: "null" };
    text.placeholder = placeholders[form.value] ?? (label === "Value" ? "" : was ? "Empty" : "None");
  }
  const box = field(label, text);
  box.classList.add("with-form");
  box.insertBefore(form, text);
  return {
    element: h("div", "stack", box, schema.element),
    text,
    changed,
    isEdited,
    /** What the user hasn't chosen follows the topic. @param {string} name @param {string} itsFormat */
    setTopic(name, itsFormat) {
      format = itsFormat;
      followTopic();
      schema.setTopic(name, format);
    },
    async entered() {
      if (was && !isEdited()) return { form: "before" };
      if (text.placeholder === "None" && text.value === "") return { form: "null" };
      if (!chosen && !formOf(format))
        await schema.settled().catch((why) => {
          chosen = true;
          throw new Error(
            `nothing was sent, because it is unknown whether ${schema.entered().subject} exists. ` +
              `Check the format, and send again. ${reason(why)}`,
          );
        });
      return { form: form.value, text: readText(), ...schema.entered() };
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
    const isHex = was?.value.form === "hex";
    const value = textArea(1, {
      "aria-label": isHex ? "Header value in hex" : "Header value",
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
      isHex && muted("Hex"),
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
      return {
        before,
        name: was && name.value === untouched[0] ? null : name.value,
        value: was && value.value === untouched[1] ? null : { form: isHex ? "hex" : "text", text: readValue() },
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
  /** Whether the partition is still the resent record's, which suits only its key. */
  let isPrefilled = Boolean(was);
  partition.oninput = () => (isPrefilled = false);
  to.oninput = () => {
    [partition.value, isPrefilled] = ["", false];
    const name = to.value.trim();
    const { keyAs, valueAs } = name === topic ? formats : topicFormats(name);
    key.setTopic(name, keyAs);
    value.setTopic(name, valueAs);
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
      if (isPrefilled) partition.value = key.isEdited() ? "" : String(was?.partition);
    },
    async run() {
      const name = to.value.trim();
      /** @type {{partition: number, offset: number}} */
      const at = await post(
        "records",
        { topic: name, ...(was && formats) },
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
          { record: `${at.partition}:${at.offset}`, ...(name === topic && formats) },
          `partition ${at.partition}, offset ${at.offset}`,
        ),
        ".",
      ];
    },
  });
}
