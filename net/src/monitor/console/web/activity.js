// The Activity view: the audit log's events, newest first, with an undo for those that have one.

import { address, remember } from "./address.js";
import { load } from "./api.js";
import { changeButton } from "./change.js";
import { visible } from "./contents.js";
import { byId, html, note, show, span } from "./dom.js";
import { name, table } from "./parts.js";
import { localTime, plural, time, zone } from "./units.js";

/**
 * @typedef {import("./dom.js").Child} Child
 * @typedef {{run: string, node: string, first: number, last: number, firstMs: number,
 *   lastMs: number}} Span Consecutive sequence numbers of one run of a node.
 */

const PAGE = 25;
/** The resources that a row shows until it is opened. */
const FOLDED = 3;
/** How long a poll searches before it shows what it has found. */
const SEARCH_MS = 2000;
const FILTERS = ["kind", "user", "resource", "outcome", "since", "until"];
const TIMES = ["since", "until"];

const form = byId("activity-query");

/**
 * The page wants the newest `wanted` events of all `logs`, so it reads that many of each. A log has
 * the events of one partition, at the offsets from `before` to `end`.
 */
function nothing() {
  const partitions = (address().kind || "changes") === "changes" ? [0, 2] : [1];
  const logs = partitions.map((partition) => ({ partition, events: [], spans: [], unreadable: 0 }));
  return { logs, opened: new Set(), wanted: PAGE };
}
let state = nothing();

/** Starts again with the filters of the address. */
export function openActivity() {
  state = nothing();
  for (const key of FILTERS) {
    const value = address()[key] ?? "";
    form.elements[key].value = TIMES.includes(key) ? (localTime(Date.parse(value)) ?? "") : value;
  }
  for (const it of form.querySelectorAll("select")) it.selectedIndex = Math.max(it.selectedIndex, 0);
  for (const it of form.querySelectorAll(".zone")) it.textContent = zone(Date.now());
  drawActivity();
}

/**
 * Joins spans that touch, so that two neighbours of one run have a gap between them.
 * @type {(spans: Span[]) => Span[]}
 */
function joined(spans) {
  const all = [];
  for (const it of spans.toSorted((a, b) => a.run.localeCompare(b.run) || a.first - b.first)) {
    const before = all.at(-1);
    if (before?.run !== it.run || it.first > before.last + 1) all.push(it);
    else if (it.last > before.last) Object.assign(before, { last: it.last, lastMs: it.lastMs });
  }
  return all;
}

/** @type {(own: any, offsets: object) => Promise<void>} Adds the events of one step to a log. */
async function step(own, offsets) {
  const value = (key) => (TIMES.includes(key) ? Date.parse(address()[key]) || "" : (address()[key] ?? ""));
  const filters = Object.fromEntries(FILTERS.map((key) => [key, value(key)]));
  const query = { ...filters, ...offsets, partition: own.partition };
  const { events, spans, unreadable, end, before, isDone, isOn } = await load("activity", query);
  if (!state.logs.includes(own)) return;
  const isNewer = "from" in offsets;
  // A log that has become shorter is a new topic.
  if (isNewer && end < own.end) return openActivity();
  // So many events are new that the older ones would not follow them without a hole.
  if (isNewer && !isDone) Object.assign(own, { events: [], spans: [] });
  if (!isNewer || !isDone) Object.assign(own, { before, isDone });
  const all = isNewer ? [...events, ...own.events] : [...own.events, ...events];
  own.events = all.filter((it, at) => all.findIndex(({ id }) => id === it.id) === at);
  if (own.events.length > state.wanted) {
    own.events.length = state.wanted;
    Object.assign(own, { before: own.events.at(-1).offset, isDone: false });
  }
  own.spans = joined([...own.spans, ...spans]);
  Object.assign(own, { isOn, end: Math.max(end, own.end ?? 0), unreadable: own.unreadable + unreadable });
}

/** @type {(own: any) => boolean} */
const isSearching = (own) => state.logs.includes(own) && !own.isDone && own.events.length < state.wanted;

/** Loads the events that are new, and older ones until the page is full. */
export function loadActivity() {
  const poll = async (own) => {
    const deadline = Date.now() + SEARCH_MS;
    await step(own, own.end === undefined ? {} : { from: own.end });
    while (isSearching(own) && Date.now() < deadline) await step(own, { before: own.before });
  };
  // Two polls at once would add the same events in the wrong order.
  return Promise.all(state.logs.map((it) => (it.poll ??= poll(it).finally(() => (it.poll = null)))));
}

/** @type {(status: string) => Child} */
const outcome = (status) => (status === "Success" ? null : span("bad", `${visible(status)} `));

/** @type {(event: any) => Child} */
function resources({ id, resources: all, resourceCount, undos, details, status }) {
  const shown = state.opened.has(id) ? all : all.slice(0, FOLDED);
  const line = (it, at) => {
    const undo = undos.find((each) => each.at === at);
    return html(
      "p",
      {},
      undo ? changeButton("Undo", undo.job, { ...undo.form, after: undo.after }, true) : null,
      it.status === status ? null : outcome(it.status),
      span("soft", `${visible(it.type)} `),
      html("b", {}, name(it.name)),
      " ",
      html("code", {}, it.text),
    );
  };
  const more = `${plural(resourceCount - shown.length, "more resource")}`;
  return [
    shown.map(line),
    shown.length < all.length ? html("button", { "data-event": id }, `Show ${more}`) : null,
    shown.length === all.length && all.length < resourceCount
      ? html("p", { class: "soft" }, `There are ${more}. Filter by resource, or run millrace audit.`)
      : null,
    details.length > 0 ? html("p", { class: "soft" }, details.join(" ")) : null,
  ];
}

/** @type {(...lines: string[]) => Child} */
const below = (...lines) => lines.filter(Boolean).map((it) => html("div", { class: "soft" }, name(it)));

export function drawActivity() {
  const { logs, wanted } = state;
  const events = logs.flatMap((it) => it.events).sort((a, b) => b.writtenMs - a.writtenMs);
  const spans = logs.flatMap((it) => it.spans);
  const isDone = logs.every((it) => it.isDone) && events.length <= wanted;
  table("activity", [
    ["Time", (it) => [time(it.timeMs), below(`Node ${it.node}`)], "left"],
    ["User", (it) => [name(it.user), below(it.address, it.client)], "left"],
    ["Operation", (it) => [name(it.operation), html("div", {}, outcome(it.status))], "left"],
    ["Resources", resources, "wrap"],
  ], events.slice(0, wanted));
  const gaps = spans.slice(1).map((it, at) => [spans[at], it]).filter(([a, b]) => a.run === b.run);
  note("activity-problem", [
    logs[0].isOn === false && "Auditing is off, so nothing new is recorded.",
    ...gaps.map(([a, b]) => `Events of node ${visible(b.node)} are missing between ${time(a.lastMs)} and ` +
      `${time(b.firstMs)}: sequence numbers ${a.last + 1} to ${b.first - 1}.`),
    logs.some((it) => it.unreadable > 0) && "Skipped records of the audit log's topic that are not events.",
  ].filter(Boolean).join("\n"));
  const end = events.length > 0 ? "There are no older events." : "No event matches.";
  show("activity-status", logs.some(isSearching) ? "Searching…" : isDone ? end : null);
  byId("activity-more").hidden = isDone || logs.some(isSearching);
}

/** The view's poller shows a failure. */
const refresh = () => loadActivity().then(drawActivity, () => {});

form.addEventListener("submit", (event) => {
  event.preventDefault();
  const field = ([key, it]) => [key, (TIMES.includes(key) ? new Date(it).toJSON() : it.trim()) || null];
  remember(Object.fromEntries([...new FormData(form)].map(field)), true);
  openActivity();
  refresh();
});
form.addEventListener("change", ({ target }) => target.localName === "select" && form.requestSubmit());
byId("activity-more").addEventListener("click", () => {
  state.wanted += PAGE;
  drawActivity();
  refresh();
});
byId("activity").addEventListener("click", ({ target: { dataset } }) => {
  if (dataset.event !== undefined) state.opened.add(dataset.event);
  drawActivity();
});
