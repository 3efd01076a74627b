// The dialog that produces a new record, or a copy of an existing one.

import { get, post, reason } from "./api.js";
import { indented } from "./code.js";
import { numberForms } from "./datum.js";
import { button, h, icon, notice, patch } from "./dom.js";
import { bytes } from "./format.js";
import { dialog, field, input, select, suggest } from "./forms.js";
import { about, link } from "./page.js";

/** @typedef {import("./datum.js").Datum} Datum */
/** @typedef {import("./record.js").Opened} Opened */

/** The height to which a text area grows for a skeleton. */
const maxRows = 14;

/**
 * The fields of a key or value. When a record is resent, unedited parts keep their bytes.
 * @param {"Key" | "Value"} label @param {string} topic
 * @param {string} numberForm The topic's number format, or "". @param {Datum} [was]
 */
function partFields(label, topic, numberForm, was) {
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
  const text = h("textarea", {
    rows: label === "Key" ? 1 : 8,
    spellcheck: "false",
    autocapitalize: "off",
    class: "mono",
  });
  text.value = !was || was.cut ? "" : was.form === "schema" ? indented(was.text) : was.text;
  const subject = input(`${topic}-${label.toLowerCase()}`);
  const message = input(was?.schema?.type === "PROTOBUF" ? was.schema.name : "", {
    placeholder: "First in the schema",
  });
  const messageField = field("Protobuf message", message);
  const problem = h("div", { role: "alert" });
  async function fillSkeleton() {
    patch(problem);
    try {
      const skeleton = await get("skeleton", { subject: subject.value.trim(), message: message.value.trim() });
      text.value = indented(skeleton.text);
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
    h("div", "row ends", field(`${label} subject`, subject), messageField, skeleton),
    problem,
  );
  /** @type {import("./schemas.js").Subject[]} */
  let subjects = [];
  const state = () => JSON.stringify([form.value, text.value, subject.value, message.value]);
  const untouched = state();
  let chosen = Boolean(was);
  form.addEventListener("input", () => {
    chosen = true;
  });
  text.addEventListener("input", () => {
    if (form.value === "null" || form.value === "before") form.value = "text";
  });
  if (about.schemas) {
    const named = get("subjects", { q: topic }).then((found) => {
      subjects = found.rows;
      return subjects.map((s) => s.subject);
    });
    schema.append(suggest(subject, named));
    named.then(
      (names) => {
        if (!chosen && !numberForm && names.includes(subject.value)) form.value = "schema";
        changed();
      },
      () => {
        /* the user then selects the subject manually */
      },
    );
  }
  function changed() {
    const known = subjects.find((s) => s.subject === subject.value);
    messageField.hidden = Boolean(known) && known?.schemaType !== "PROTOBUF";
    schema.hidden = form.value !== "schema";
    text.placeholder =
      form.value === "before"
        ? `The original ${bytes(was?.bytes ?? 0)}, too large to show`
        : form.value === "null"
          ? "null"
          : label === "Key" && !was
            ? "None"
            : "";
    if (form.value === "null" || form.value === "before") text.value = "";
  }
  const box = field(label, text);
  box.classList.add("with-form");
  box.insertBefore(form, text);
  return {
    element: h("div", "stack", box, schema),
    text,
    changed,
    entered() {
      if (was && state() === untouched) return { form: "before" };
      if (label === "Key" && !chosen && text.value === "") return { form: "null" };
      return { form: form.value, text: text.value, subject: subject.value.trim(), message: message.value.trim() };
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
    const value = input(was?.value.text, {
      "aria-label": "Header value",
      placeholder: "Value",
      readonly: was?.value.cut,
    });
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
    name.readOnly = value.readOnly;
    readers.set(row, () =>
      was && name.value === untouched[0] && value.value === untouched[1]
        ? { before }
        : name.value || value.value
          ? { name: name.value, value: { form: was?.value.form === "hex" ? "hex" : "text", text: value.value } }
          : null,
    );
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
 * @param {string} topic @param {{keyAs: string, valueAs: string}} formats The topic's number formats.
 * @param {Opened} [was] The record to resend.
 */
export function sendRecord(topic, formats, was) {
  const to = input(topic, { required: true });
  const partition = input(was?.partition ?? "", { type: "number", min: 0, max: 2 ** 31 - 1, placeholder: "By key" });
  to.oninput = () => {
    partition.value = "";
  };
  const key = partFields("Key", topic, formats.keyAs, was?.key);
  const value = partFields("Value", topic, formats.valueAs, was?.value);
  const headers = headerFields(was?.headers ?? []);
  value.text.autofocus = true;
  dialog({
    title: was ? "Resend" : "Send a record",
    confirm: "Send",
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
          key: key.entered(),
          value: value.entered(),
          headers: headers.entered(),
          again: was && { topic, partition: was.partition, offset: was.offset },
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
