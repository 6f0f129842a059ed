// The parts that all views share: node colours, names, links, bars and tables with pages.

import { address, href, remember } from "./address.js";
import { visible } from "./contents.js";
import { html, show, span } from "./dom.js";
import { NONE, atLeast, count } from "./units.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {{total: number, page: number, pageSize: number, rows: any[]}} Page */

const COLOURS = 6;

/** A table shows at most this many characters of each end of a name. A topic's name fits. */
const NAME_END = 128;

/** @type {number[]} */
let nodeIds = [];

/**
 * The page that each table shows, by the ID of its element. The address may ask for a later one.
 * @type {Map<string, number>}
 */
const pages = new Map();

/** @type {(id: string) => number} The page to load for a table. The address counts from 1. */
export const pageOf = (id) => Math.max(Number.parseInt(address()[`${id}Page`]) - 1 || 0, 0);

/** @type {(id: string, page: number) => void} */
export const turnTo = (id, page) => remember({ [`${id}Page`]: page > 0 ? page + 1 : null });

/** @type {(id: string, step: number) => void} */
export const turnBy = (id, step) => turnTo(id, pages.get(id) + step);

/**
 * Sets the nodes, whose order decides their colours.
 * @type {(ids: number[]) => void}
 */
export function setNodes(ids) {
  nodeIds = ids;
}

/** @type {(node: number) => string} */
export const colour = (node) =>
  node < 0 ? "offline" : `c${Math.max(nodeIds.indexOf(node), 0) % COLOURS}`;
/** @type {(node: number, isIn?: boolean) => Child} */
export const chip = (node, isIn = true) =>
  span(`chip ${isIn ? colour(node) : "offline"}`, String(node));

/** @type {(text: string) => Child} A name in a table. */
export function name(text) {
  const isLong = text.length > 2 * NAME_END;
  const shown = isLong ? `${text.slice(0, NAME_END)}…${text.slice(-NAME_END)}` : text;
  return span("name", visible(shown));
}

/**
 * `parts` are pairs of a class and a share of the width.
 * @type {(style: string, title: string, parts: [string, number][]) => Child}
 */
export function bar(style, title, parts) {
  const pieces = parts.map(([pieceStyle, share]) => {
    const piece = html("i", { class: pieceStyle });
    piece.style.width = `${(share * 100).toFixed(1)}%`;
    return piece;
  });
  return html("span", { class: `bar ${style}`, title }, pieces);
}

/**
 * A column is its heading, a function from a row to a cell, and an optional class.
 * @type {(id: string, columns: [string, (row: any) => Child, string?][], rows: any[]) => void}
 */
export function table(id, columns, rows) {
  if (rows.length === 0) return show(id);
  const heads = columns.map(([heading, , style = ""]) => html("th", { class: style }, heading));
  const cells = (row) =>
    columns.map(([, cell, style = ""]) => html("td", { class: style }, cell(row)));
  const body = rows.map((row) => html("tr", {}, cells(row)));
  show(id, html("thead", {}, html("tr", {}, heads)), html("tbody", {}, body));
}

/** @type {(id: string, page: Page, note?: string) => void} */
export function pager(id, { total, page, pageSize }, note = "") {
  pages.set(id, page);
  if (total <= pageSize) return show(`${id}-pages`, note ? span("", note) : null);
  const last = Math.min((page + 1) * pageSize, total);
  const button = (text, step, isOff) =>
    html("button", { "data-table": id, "data-step": step, ...(isOff && { disabled: "" }) }, text);
  const range = `${count(page * pageSize + 1)} to ${count(last)} of ${count(total)}. ${note}`;
  const buttons = [button("Previous", -1, page === 0), button("Next", 1, last === total)];
  show(`${id}-pages`, span("", range), buttons);
}

/**
 * A link to the view of a topic or a group.
 * @type {(kind: "topic" | "group", text: string) => Child}
 */
export const link = (kind, text) =>
  html("a", { href: href({ [kind]: text }) }, text ? name(text) : span("soft", "empty"));

/** @type {(topic: string, partition: number, offset: number, text: Child) => Child} */
export const recordLink = (topic, partition, offset, text) =>
  html("a", { href: href({ topic, view: "records", partition, offset }) }, text);

/**
 * The `lag` of a row, and the records of its partitions without a commit. A consumer that begins
 * at the end does not read those, so they are an upper bound. There is none if the lag of some
 * partitions is `unknown`.
 * @type {(lag: string, row: {uncommittedRecords: number | null, unknown: number}) => Child}
 */
export function withUncommitted(lag, { uncommittedRecords, unknown }) {
  if (unknown > 0) return lag === NONE ? "unknown" : atLeast(lag, unknown);
  if (uncommittedRecords === null || (uncommittedRecords === 0 && lag !== NONE)) return lag;
  const more = `${uncommittedRecords > 0 ? "up to " : ""}${count(uncommittedRecords)}`;
  return lag === NONE ? more : [lag, ` + ${more}`];
}

/**
 * The first of `total` names, and how many more there are.
 * @type {(names: string[], total: number) => Child}
 */
export const some = (names, total) =>
  name(names.join(", ") + (total > names.length ? `, +${total - names.length}` : ""));
