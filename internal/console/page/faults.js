// The fault injection dialog.

import { get } from "./api.js";
import { h, patch } from "./dom.js";
import { field, input, select, suggest } from "./forms.js";
import { durationField, goDuration, literal, controlDialog } from "./control.js";

/** @typedef {{name: string, meaning: string, retriable: boolean}} KafkaError */
/**
 * @typedef {{api?: string, topic?: string, group?: string, clientId?: string, times?: number, error?: string, delay?:
 *   string, throttle?: string, close?: string, noAnswer?: boolean, observe?: boolean}} Rule
 */

/** The names of Kafka's APIs and errors. @returns {Promise<{apis: string[], errors: KafkaError[]}>} */
export const vocabulary = () => get("words");

/** @param {Rule} rule */
function inGo(rule) {
  const fields = Object.entries(rule).map(([name, value]) => {
    const text =
      name === "times" && value === 0
        ? "kbrokertest.Always"
        : name === "delay" || name === "throttle"
          ? goDuration(String(value))
          : name === "close"
            ? `kbrokertest.${value === "before" ? "Before" : "After"}`
            : literal(value);
    return `${{ api: "API", clientId: "ClientID" }[name] ?? name[0].toUpperCase() + name.slice(1)}: ${text}`;
  });
  return `b.Fail(t, kbrokertest.Fault{${fields.join(", ")}})`;
}

/** Returns a retriable error that is typical for this API. @param {string} api */
const usualError = (api) =>
  /^(Produce|Fetch|ListOffsets|ShareFetch|ShareAcknowledge|DeleteRecords)$/.test(api)
    ? "NOT_LEADER_OR_FOLLOWER"
    : /Group|Offset|Heartbeat|Txn|Coordinator|ProducerI/.test(api)
      ? "COORDINATOR_NOT_AVAILABLE"
      : "REQUEST_TIMED_OUT";

/** @param {Rule} given The initial values of the fields. */
export function addFault(given = {}) {
  const any = { placeholder: "Any" };
  const about = {
    api: input(given.api, any),
    topic: input(given.topic, any),
    group: input(given.group, any),
    clientId: input(given.clientId, any),
  };
  const kind = select(
    [
      ["error", "Return an error"],
      ["delay", "Delay the response"],
      ["throttle", "Throttle the client"],
      ["noAnswer", "Never respond"],
      ["before", "Disconnect before processing"],
      ["after", "Disconnect after processing"],
    ],
    "error",
  );
  const error = input(usualError(given.api ?? ""), { required: true });
  const length = input("2s", durationField);
  const times = input(given.times ?? 1, { type: "number", min: 0, required: true });
  const meaning = h("small");
  const [errorField, lengthField] = [field("Error", error), field("Duration", length)];
  /** @type {KafkaError[]} */
  let errors = [];
  const explain = () =>
    patch(meaning, kind.value === "error" && errors.find((e) => e.name === error.value.trim().toUpperCase())?.meaning);
  const known = vocabulary().then((words) => {
    errors = words.errors;
    explain();
    return words;
  });
  controlDialog(
    {
      title: "Inject a fault",
      confirm: "Inject fault",
      content: [
        h("div", "row", field("API", about.api), field("Client ID", about.clientId)),
        h("div", "row", field("Topic", about.topic), field("Group", about.group)),
        h("div", "row", field("Effect", kind), errorField, lengthField),
        meaning,
        field("Times", times, "The number of matching requests to affect. 0 means all, until the fault is removed."),
        suggest(
          about.api,
          known.then((w) => w.apis),
        ),
        suggest(
          error,
          known.then((w) => w.errors.map((e) => e.name)),
        ),
      ],
    },
    () => {
      errorField.hidden = error.disabled = kind.value !== "error";
      lengthField.hidden = length.disabled = kind.value !== "delay" && kind.value !== "throttle";
      explain();
      const effect = {
        error: { error: error.value.trim() },
        delay: { delay: length.value },
        throttle: { throttle: length.value },
        noAnswer: { noAnswer: true },
      }[kind.value];
      const named = Object.entries(about)
        .filter(([, control]) => control.value)
        .map(([name, control]) => [name, control.value]);
      const rule = { ...Object.fromEntries(named), ...(effect ?? { close: kind.value }), times: Number(times.value) };
      return { method: "POST", path: "faults", body: rule, go: inGo(rule) };
    },
    (fault) => `Injected fault ${fault.id}.`,
  );
}
