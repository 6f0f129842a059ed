// The forms that send a record and resend dead letters, and the buttons that lead to them.

import { changeButton, defineJob } from "./change.js";
import { bytesOf } from "./contents.js";

/** @typedef {import("./dom.js").Child} Child */

const SEND = "send-record";
const RESEND = "resend";
const TEXT = ["text", "Text"];
const HEX = ["hex", "Bytes in hex"];

/** The headers that name a dead letter's topic. */
const ORIGIN = /^(__(dlq|connect|streams)\.errors\.|kafka_dlt-original-)topic$/;

/** @type {(text: string | undefined, format: string) => string | number[] | null} */
function encoded(text, format) {
  if (format !== "hex") return text ?? null;
  const digits = text.replace(/\s/g, "");
  if (!/^([\da-f]{2})*$/i.test(digits)) throw new Error("Hex needs two digits for each byte, as in 00 ff.");
  return (digits.match(/../g) ?? []).map((it) => Number.parseInt(it, 16));
}

/** @type {(line: string) => [string, string]} */
function header(line) {
  const at = line.indexOf("=");
  if (at < 1) throw new Error("Write each header as name=value.");
  return [line.slice(0, at), line.slice(at + 1)];
}

defineJob(SEND, {
  title: ({ topic }) => `Send a record to the topic ${topic}`,
  fields: () => [
    { name: "keyFormat", label: "Format of the key", options: [TEXT, HEX, ["null", "No key"]] },
    { name: "valueFormat", label: "Format of the value", options: [TEXT, HEX, ["null", "None, for a tombstone"]] },
    { name: "partition", label: "Partition", type: "number", placeholder: "By the key" },
    { name: "key", label: 'Key, or choose "No key" above', required: true, shownIf: (it) => it.keyFormat !== "null" },
    {
      name: "value",
      label: "Value, which is sent as it is, without a schema",
      type: "textarea",
      shownIf: (it) => it.valueFormat !== "null",
    },
    { name: "headers", label: "Headers, with one name=value on each line", type: "textarea" },
  ],
  toForm: ({ keyFormat, valueFormat, partition, key, value, headers }, { topic }) => ({
    topic,
    partition,
    key: encoded(key, keyFormat),
    value: encoded(value, valueFormat),
    headers: headers.split("\n").filter((it) => it.trim()).map(header),
  }),
});

defineJob(RESEND, {
  title: ({ topic }) => `Resend the dead letters of the topic ${topic}`,
  fields: () => [
    { name: "partition", label: "Partition of the letters", type: "number", placeholder: "All" },
    ...[["first", "First offset", "The oldest"], ["last", "Last offset", "The newest"]].map(
      ([name, label, placeholder]) =>
        ({ name, label, placeholder, type: "number", shownIf: (it) => it.partition !== undefined }),
    ),
    { name: "only", label: "Only letters from the topic", placeholder: "Any" },
    { name: "to", label: "Send to the topic", placeholder: "The one that each letter names" },
  ],
  toForm: ({ only, to, ...place }, { topic }) =>
    ({ topic, ...place, only: only.trim() || null, to: to.trim() || null }),
});

/** @type {(topic: string) => Child} */
export const sendButtons = (topic) => [
  changeButton("Send a record", SEND, { topic }),
  changeButton("Resend dead letters", RESEND, { topic }),
];

/**
 * The changes that an opened record leads to. A key that the page has only in part gets none.
 * @type {(topic: string, record: import("./reader.js").KafkaRecord) => Child}
 */
export function recordButtons(topic, { partition, offset, key, headers }) {
  const bytes = key && [...bytesOf(key)];
  const tombstone = { topic, partition, key: bytes, value: null };
  const letter = { topic, partition, first: offset, last: offset };
  return [
    key && bytes.length === key.size ? changeButton("Send a tombstone for its key", SEND, tombstone, true) : null,
    headers.some(([it]) => ORIGIN.test(atob(it.base64))) ? changeButton("Resend it", RESEND, letter, true) : null,
  ];
}
