// The view of a topic's records: its form, the progress of a read, and cancelling it.
/* global document */

import { address, remember } from "./address.js";
import { escaped } from "./contents.js";
import { byId, html, note, show } from "./dom.js";
import { Reader } from "./reader.js";
import { drawRecords, idOf } from "./record-table.js";
import { sendButtons } from "./send.js";
import { bytes, count, localTime, plural, zone } from "./units.js";

/** The partitions and the batches that a warning names. */
const NAMED_MAX = 5;

/** How long a browser has to begin saving a download. */
const SAVE_MS = 60000;

const form = byId("query");
const fields = form.elements;

let topic = "";
/** @type {Reader | null} */
let reader = null;
/** @type {AbortController | null} It is set while a read is in progress. */
let running = null;
/** @type {Error | null} Why the last read ended early. */
let failure = null;
/** @type {import("./record-table.js").Opened | null} */
let opened = null;

/** @type {(state: Reader["state"]) => string} */
function status({ hasBegun, isSearch, isLive, hasMore, rows, found, read, total, ...state }) {
  const isCancelled = failure?.name === "AbortError";
  if (!hasBegun) return running ? "Reading…" : isCancelled ? "Cancelled." : "";
  const some = rows.length < found ? `, of which ${count(rows.length)} are shown` : "";
  let records = `${plural(found, "record")}${isSearch ? " found" : ""}${some}.`;
  if (!isSearch && !isLive) {
    records = running ? "Reading…" : `Showing ${plural(rows.length, "record")}.`;
  }
  const { valid } = state;
  let rest = state.problems.length === 0 && "There are no more.";
  if (hasMore) rest = "Continue reads more.";
  if (valid) rest = `That offset is past the end. Choose from ${valid.from} to ${valid.to - 1}.`;
  const searched = `Searched ${count(read)} of ${plural(total, "offset")} (${bytes(state.bytes)}).`;
  return [
    isLive ? (running ? "Following." : "Stopped.") : isCancelled && "Cancelled.",
    isSearch && !isLive && searched,
    records,
    !isLive && !running && rest,
    state.missed > 0 && `Left out ${plural(state.missed, "offset")} to keep up.`,
    state.held > 0 && `Open transactions hold back ${plural(state.held, "offset")}.`,
    state.hasUncommitted && "Records of aborted and open transactions look like committed ones.",
  ].filter(Boolean).join(" ");
}

/** @type {(gap: import("./reader.js").Gap) => string} */
function explainGap({ partition, offset, start, next }) {
  const missing = `Partition ${partition} has no record to show at offset ${offset}.`;
  if (start > offset) return `${missing} Its records before offset ${start} have been deleted.`;
  const causes = "Compaction has removed it, or it is a transaction's marker or aborted record.";
  return next === undefined ? missing : `${missing} ${causes} The next one is at offset ${next}.`;
}

/** @type {(state: Reader["state"]) => string} */
function warning({ problems, skipped, gaps }) {
  const first = (lines) =>
    lines.length > NAMED_MAX ? [...lines.slice(0, NAMED_MAX), "and more"] : lines;
  const batches = "Skipped batches that are corrupt or too large for the console: offsets";
  return [
    failure?.name !== "AbortError" && failure?.message,
    ...first(gaps.map(explainGap)),
    ...first(problems.map(([partition, text]) => `Partition ${partition} is not read: ${text}`)),
    skipped.length > 0 && `${batches} ${first(skipped).join(", ")}.`,
  ].filter(Boolean).join("\n");
}

function draw() {
  if (reader === null) return;
  const { state } = reader;
  show("status", status(state));
  note("records-problem", warning(state));
  byId("progress").hidden = !state.isSearch || state.isLive || !state.hasBegun;
  byId("progress").value = state.total > 0 ? state.read / state.total : 1;
  byId("cancel").hidden = running === null;
  show("cancel", state.isLive ? "Stop" : "Cancel");
  byId("more").hidden = running !== null || !state.hasMore || !state.hasBegun;
  drawRecords(topic, state.rows, opened, byId("format").value);
}

async function proceed() {
  const own = (running = new AbortController());
  const hadFocus = document.activeElement === byId("more");
  failure = null;
  draw();
  const error = await reader.next(own.signal).catch((it) => it);
  // Another read has begun meanwhile.
  if (running !== own) return;
  [running, failure] = [null, error ?? null];
  draw();
  // The button was hidden meanwhile.
  if (hadFocus && document.activeElement === document.body) {
    byId("more").focus({ preventScroll: true });
  }
}

/** @type {() => import("./address.js").Fields} What the form asks for, as fields of the address. */
function asked() {
  const from = fields.from.value;
  return {
    partition: fields.partition.value || null,
    from: from === "newest" ? null : from,
    offset: from === "offset" ? fields.offset.value : null,
    // An instant means the same in every time zone.
    time: from === "time" ? new Date(fields.time.value).toJSON() : null,
    key: null,
    text: null,
    [fields.field.value]: fields.search.value || null,
    uncommitted: fields.uncommitted.checked ? "" : null,
    open: null,
  };
}

/** Shows the field for an offset or a time if the start needs one. */
function adaptForm() {
  for (const name of ["offset", "time"]) {
    fields[name].parentElement.hidden = fields[name].disabled = fields.from.value !== name;
  }
  show("zone", zone(new Date(fields.time.value).getTime() || Date.now()));
}

/** @param {string} id */
async function toggle(id) {
  const { rows, isLive } = reader.state;
  const record = rows.find((it) => idOf(it) === id);
  const own = (opened = opened?.id === id ? null : { id, record, link: reader.link(record) });
  if (!isLive) remember({ open: own?.id ?? null });
  // New records would push this one off the screen.
  if (isLive) running?.abort();
  draw();
  if (own === null) return;
  try {
    own.record = (await reader.detail(record)) ?? record;
    if (own.record === record) own.problem = "This record has been deleted meanwhile.";
  } catch (error) {
    own.problem = `The whole record cannot be read: ${error.message}`;
  }
  draw();
}

/** @param {string} part The key or the value of the opened record. */
async function download(part) {
  const own = opened;
  const name = `${topic}-${own.record.partition}-${own.record.offset}.${part}`;
  try {
    const href = URL.createObjectURL(await reader.download(own.record, part));
    html("a", { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
  } catch (error) {
    own.problem = `The ${part} cannot be downloaded: ${error.message}`;
    draw();
  }
}

/** @type {(select: HTMLSelectElement, value?: string) => void} The first is the default. */
function choose(select, value) {
  select.selectedIndex = Math.max([...select.options].findIndex((it) => it.value === value), 0);
}

/**
 * Shows the records that the address asks for, and fills the form to match. An offset without
 * `from` is a link to one record, which is opened.
 * @type {(name: string) => Promise<void>}
 */
export async function openRecords(name) {
  closeRecords();
  const { partition = "", from, offset = "", time, key, text, format, ...rest } = address();
  const timeMs = Date.parse(time);
  const isLink = from === undefined && offset !== "";
  topic = name;
  show("records-changes", sendButtons(name));
  choose(fields.from, isLink ? "offset" : from);
  choose(fields.field, key ? "key" : "text");
  choose(byId("format"), format);
  fields.partition.value = partition;
  fields.offset.value = offset;
  fields.time.value = localTime(timeMs) ?? "";
  fields.search.value = escaped(key || text || "", false);
  fields.uncommitted.checked = "uncommitted" in rest;
  adaptForm();
  if (!form.reportValidity()) return;
  const start = fields.from.value;
  const query = {
    name,
    uncommitted: fields.uncommitted.checked,
    partition,
    from: start,
    offset: start === "offset" ? Number(offset) : 0,
    timeMs: start === "time" ? timeMs : "",
    [fields.field.value]: fields.search.value,
  };
  const own = (reader = new Reader(query, draw));
  await proceed();
  const id = rest.open ?? (isLink && `${Number(partition)}:${query.offset}`);
  if (reader !== own || opened !== null || failure !== null) return;
  if (reader.state.rows.some((it) => idOf(it) === id)) {
    await toggle(id);
    return byId("records").querySelector(".opened")?.scrollIntoView({ block: "nearest" });
  }
  if (!rest.open) return;
  const [index, place] = rest.open.split(":");
  failure = new Error(`The record at offset ${place} of partition ${index} is not on this page.`);
  draw();
}

export function closeRecords() {
  running?.abort();
  [reader, running, opened] = [null, null, null];
  ["records", "status"].forEach((id) => show(id));
  ["records-problem", "progress", "cancel", "more"].forEach((id) => (byId(id).hidden = true));
}

form.addEventListener("submit", (event) => {
  event.preventDefault();
  remember(asked(), true);
  openRecords(topic);
});
fields.from.addEventListener("change", adaptForm);
fields.time.addEventListener("input", adaptForm);
byId("format").addEventListener("change", ({ target }) => {
  remember({ format: target.selectedIndex > 0 ? target.value : null });
  draw();
});
byId("cancel").addEventListener("click", () => running?.abort());
byId("more").addEventListener("click", proceed);
// The other views poll. This one would lack a record that the dialog has just sent.
byId("change").addEventListener("applied", () => reader && openRecords(topic));
byId("records").addEventListener("click", ({ target }) => {
  const row = target.closest("[data-record]");
  if (row) toggle(row.dataset.record);
  else if (target.dataset.download) download(target.dataset.download);
});
