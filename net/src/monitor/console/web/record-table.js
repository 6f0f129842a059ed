// The table of records, with the contents of the one that has been opened.

import { bytesOf, render } from "./contents.js";
import { html, show, span } from "./dom.js";
import { recordButtons } from "./send.js";
import { bytes, count, plural, time } from "./units.js";

/**
 * @typedef {import("./contents.js").Field} Field
 * @typedef {import("./contents.js").Format} Format
 * @typedef {import("./dom.js").Child} Child
 * @typedef {import("./reader.js").KafkaRecord} KafkaRecord
 * @typedef {{id: string, record: KafkaRecord, link: string, problem?: string}} Opened
 */

const HEADINGS = ["Partition", "Offset", "Time", "Key", "Value", "Size"];

/** @type {(record: KafkaRecord) => string} */
export const idOf = (record) => `${record.partition}:${record.offset}`;

/** @type {(field: Field | null, format: Format) => Child} */
function inline(field, format) {
  if (field === null || field.size === 0) return span("soft", field === null ? "null" : "empty");
  const { text, kind } = render(field, format, false);
  return [html("code", {}, text), kind.startsWith("int") ? span("soft", ` ${kind}`) : null];
}

/** @type {(field: Field) => boolean} */
const isCut = (field) => bytesOf(field).length < field.size;

/** @type {(field: Field) => string} */
const extent = (field) =>
  (isCut(field) ? `the first ${count(bytesOf(field).length)} of ` : "") + plural(field.size, "byte");

/** @type {(title: string, field: Field | null, format: Format) => Child} */
function block(title, field, format) {
  if (field === null || field.size === 0) return html("h4", {}, `${title} `, inline(field, format));
  const { text, kind } = render(field, format, true);
  const size = kind.startsWith("decoded")
    ? `${plural(field.size, "byte")} stored, ${extent(field.decoded)} as JSON`
    : extent(field);
  return [
    html("h4", {}, `${title} `, span("soft", `${kind}, ${size}`)),
    field.problem ? html("p", { class: "warning" }, `Not decoded. ${field.problem}`) : null,
    html("pre", { class: title.toLowerCase() }, text),
  ];
}

/** @type {(record: KafkaRecord, format: Format) => Child} */
function headers({ headers: shown, headerCount }, format) {
  if (headerCount === 0) return null;
  const first = shown.length < headerCount ? `the first ${shown.length} of ` : "";
  const rest = (field) => (field && isCut(field) ? span("soft", ` (${extent(field)})`) : null);
  const line = ([key, value]) =>
    html("div", {}, inline(key, "text"), rest(key), ": ", inline(value, format), rest(value));
  return [
    html("h4", {}, "Headers ", span("soft", first + count(headerCount))),
    html("pre", { class: "headers" }, shown.map(line)),
  ];
}

/** @type {(topic: string, opened: Opened, format: Format) => Child} */
function contents(topic, { record, link, problem }, format) {
  const parts = ["key", "value"].filter((part) => record[part] !== null);
  const download = (part) => html("button", { "data-download": part }, `Download the ${part}`);
  const own = html("a", { href: link }, "Link to this record");
  const cell = html(
    "td",
    { colspan: HEADINGS.length },
    html("p", { class: "actions" }, own, parts.map(download), recordButtons(topic, record)),
    problem ? html("p", { class: "warning" }, problem) : null,
    block("Key", record.key, format),
    headers(record, format),
    block("Value", record.value, format),
  );
  return html("tr", { class: "opened" }, cell);
}

/** @type {(topic: string, records: KafkaRecord[], opened: Opened | null, format: Format) => void} */
export function drawRecords(topic, records, opened, format) {
  if (records.length === 0) return show("records");
  const row = (record) => {
    const isOpen = opened?.id === idOf(record);
    const cells = [
      String(record.partition),
      html("button", { "aria-expanded": String(isOpen) }, String(record.offset)),
      time(record.timeMs),
      inline(record.key, format),
      inline(record.value, format),
      bytes(record.value?.size ?? null),
    ].map((cell) => html("td", {}, cell));
    const attributes = { "data-record": idOf(record), ...(isOpen && { class: "opened" }) };
    return [html("tr", attributes, cells), isOpen ? contents(topic, opened, format) : null];
  };
  const head = html("tr", {}, HEADINGS.map((it) => html("th", {}, it)));
  show("records", html("thead", {}, head), html("tbody", {}, records.map(row)));
}
