// The view of a topic's records: its form, the progress of a read, and cancelling it.

import { byId, html, note, show } from "./dom.js";
import { Reader } from "./reader.js";
import { drawRecords, idOf } from "./record-table.js";
import { bytes, count, plural } from "./units.js";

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
    isSearch && "A search matches the stored bytes, not the formatted JSON or hex.",
    isSearch && rows.some((it) => it.value?.decoded) && "It also matches decoded records.",
  ].filter(Boolean).join(" ");
}

/** @type {(state: Reader["state"]) => string} */
function warning({ problems, skipped }) {
  const first = (lines) =>
    lines.length > NAMED_MAX ? [...lines.slice(0, NAMED_MAX), "and more"] : lines;
  const batches = "Skipped batches that are corrupt or too large for the console: offsets";
  return [
    failure?.name !== "AbortError" && failure?.message,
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
  drawRecords(state.rows, opened, byId("format").value);
}

async function proceed() {
  const own = (running = new AbortController());
  failure = null;
  draw();
  const error = await reader.next(own.signal).catch((it) => it);
  // Another read has begun meanwhile.
  if (running !== own) return;
  [running, failure] = [null, error ?? null];
  draw();
}

function start() {
  running?.abort();
  const from = fields.from.value;
  const query = {
    name: topic,
    uncommitted: fields.uncommitted.checked,
    partition: fields.partition.value,
    from,
    offset: from === "offset" ? Number(fields.offset.value) : 0,
    timeMs: from === "time" ? new Date(fields.time.value).getTime() : "",
    [fields.field.value]: fields.search.value,
  };
  [reader, opened] = [new Reader(query, draw), null];
  return proceed();
}

/** Shows the field for an offset or a time if the start needs one. */
function adaptForm() {
  for (const name of ["offset", "time"]) {
    fields[name].parentElement.hidden = fields[name].disabled = fields.from.value !== name;
  }
}

/** @param {string} id */
async function toggle(id) {
  const { rows, isLive } = reader.state;
  const record = rows.find((it) => idOf(it) === id);
  const own = (opened = opened?.id === id ? null : { id, record, link: reader.link(record) });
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

/**
 * Shows the newest records, or opens the one that the URL's fragment names.
 * @type {(name: string, link: URLSearchParams) => Promise<void>}
 */
export async function openRecords(name, link) {
  topic = name;
  form.reset();
  const place = ["partition", "offset"].map((key) => link.get(key) ?? "");
  const isLink = place.every((it) => /^\d+$/.test(it));
  if (isLink) {
    [fields.partition.value, fields.offset.value, fields.from.value] = [...place, "offset"];
    fields.uncommitted.checked = link.has("uncommitted");
  }
  adaptForm();
  const reading = start();
  const own = reader;
  await reading;
  if (!isLink || reader !== own || failure !== null) return;
  const id = place.map(Number).join(":");
  if (reader.state.rows.some((it) => idOf(it) === id)) return toggle(id);
  failure = new Error(`Partition ${place[0]} has no record to show at offset ${place[1]}.`);
  draw();
}

export function closeRecords() {
  running?.abort();
  [reader, running, opened] = [null, null, null];
  show("records");
}

form.addEventListener("submit", (event) => {
  event.preventDefault();
  start();
});
fields.from.addEventListener("change", adaptForm);
byId("format").addEventListener("change", draw);
byId("cancel").addEventListener("click", () => running?.abort());
byId("more").addEventListener("click", proceed);
byId("records").addEventListener("click", ({ target }) => {
  const row = target.closest("[data-record]");
  if (row) toggle(row.dataset.record);
  else if (target.dataset.download) download(target.dataset.download);
});
