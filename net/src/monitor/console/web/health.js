// The diagnosis that `millrace cluster health` also prints, and the states of nodes and partitions.
/* global document, location */

import { visible } from "./contents.js";
import { html, note, show, span } from "./dom.js";
import { link } from "./parts.js";
import { age, count, plural } from "./units.js";

/**
 * A check is current until this node notices a change, such as a lost controller.
 * @typedef {{kind: string, message: string, advice: string, nodes: number[], partitions: number,
 *   topics: string[]}} Problem
 * @typedef {{node: number, url: string, onlyOn: string | null}} Console
 * @typedef {{isCurrent: boolean, ageSeconds: number, failure: string | null, problems: Problem[],
 *   notes: string[], consoles: Console[]}} Check
 * @typedef {import("./dom.js").Child} Child
 */

/** The problems whose nodes are down. */
const DOWN = ["no_controller", "voter_unreachable", "broker_offline", "broker_unresponsive"];

/** The problems of partitions whose kind does not read well. */
const LABELS = {
  partitions_under_min_isr: "below min ISR",
  partitions_under_replicated: "under-replicated",
};

/** Whether this node's metadata may have missed changes. */
let isLastKnown = false;

/**
 * The consoles of the other nodes, which the page cannot ask for once this node is down.
 * @type {Map<number, Console>}
 */
const consoles = new Map();

/**
 * The nodes that were down at the last check.
 * @type {number[]}
 */
let down = [];

/** @type {(kind: string) => string} */
const label = (kind) => LABELS[kind] ?? kind.replace("partitions_", "").replaceAll("_", " ");

/** @type {(check: Check) => boolean} */
const isHealthy = (check) => check.isCurrent && !check.failure && check.problems.length === 0;

/** @type {(node: any, check: Check) => boolean} */
export const isDown = (node, check) =>
  !node.isOnline || check.problems.some((it) => DOWN.includes(it.kind) && it.nodes.includes(node.id));

/** @type {(node: any, check: Check) => Child} */
export function nodeState(node, check) {
  if (isDown(node, check)) return span("bad", node.isOnline ? "does not respond" : "offline");
  const isConfirmed = !isLastKnown || (check.isCurrent && !check.failure);
  return isConfirmed ? span("good", "online") : span("soft", "last known as online");
}

/**
 * The state of a topic, with counts, or of one partition.
 * @type {(row: any) => Child}
 */
export function partitionState(row) {
  const number = (value) => ("partitions" in row ? `${count(value)} ` : "");
  const known = (text) => (isLastKnown ? `${text} (last known)` : text);
  if (row.offline > 0) return span("bad", known(`${number(row.offline)}offline`));
  if (row.finding) return span("bad", `${number(row.finding[1])}${label(row.finding[0])}`);
  if (row.underMinIsr > 0) return span("bad", known(`${number(row.underMinIsr)}below min ISR`));
  if (row.underReplicated > 0) {
    return span("bad", known(`${number(row.underReplicated)}under-replicated`));
  }
  if (row.reassigning > 0) return known(`${number(row.reassigning)}reassigning`);
  return span(isLastKnown ? "soft" : "good", known("in sync"));
}

/**
 * What follows the number of partitions in the header.
 * @type {(check: Check) => Child}
 */
export function partitionSummary(check) {
  if (isHealthy(check)) return [", ", html("b", { class: "good" }, "all in sync")];
  const part = (it) => [", ", span("bad", `${count(it.partitions)} ${label(it.kind)}`)];
  return check.problems.filter((it) => it.partitions > 0).map(part);
}

/** @type {(nodes: any[], check: Check) => string} */
export function headline(nodes, check) {
  const { length } = nodes;
  const down = nodes.filter((node) => isDown(node, check));
  if (length === 0) return "This node is starting";
  if (check.failure) return "The cluster's health is unknown";
  if (isHealthy(check)) {
    if (down.length > 0) return "The cluster is healthy";
    return length === 1 ? "The node is online" : `All ${length} nodes are online`;
  }
  if (check.problems.length === 0) return "Checking the cluster…";
  if (check.problems[0].kind === "no_controller") return "The cluster has no controller";
  if (down.length > 1) return `${down.length} of ${length} nodes are down`;
  if (down.length === 0) return `The cluster has ${plural(check.problems.length, "problem")}`;
  return `Node ${down[0].id} ${down[0].isOnline ? "does not respond" : "is offline"}`;
}

/** @type {(text: string) => void} */
export function setHeadline(text) {
  document.title = `${text} · Millrace`;
  show("headline", text);
}

/** @type {(text: string) => Child} */
const withCode = (text) =>
  visible(text).split("`").map((part, at) => (at % 2 ? html("code", {}, part) : part));

/** @type {(problem: Problem) => Child} */
const problemItem = ({ message, advice, topics }) =>
  html(
    "article",
    { class: "problem" },
    html("h3", {}, visible(message)),
    html("p", {}, html("b", {}, "What to do: "), withCode(advice)),
    html("nav", {}, topics.map((topic) => link("topic", topic))),
  );

/** @type {(overview: any, check: Check) => void} */
export function drawHealth(overview, check) {
  ({ isLastKnown } = overview);
  check.consoles.forEach((it) => it.node !== overview.node && consoles.set(it.node, it));
  down = check.problems.filter((it) => DOWN.includes(it.kind)).flatMap((it) => it.nodes);
  const old = "Leaders, replicas and settings are the last known ones, and may be out of date.";
  note("last-known", isLastKnown && `This node is not in contact with a controller. ${old}`);
  show("consoles");
  const again = check.isCurrent ? "" : ", before a change. Checking again…";
  const when = `This is the result of \`millrace cluster health\` ${age(check.ageSeconds)} ago`;
  const lines = [
    check.failure && `This node cannot check the cluster: ${check.failure}`,
    ...check.notes.map((text) => `Note: ${text}`),
    check.problems.length > 0 && `${when}${again || "."}`,
  ];
  const line = (text) => html("p", { class: "soft" }, withCode(text));
  show("problems", check.problems.map(problemItem), lines.filter(Boolean).map(line));
}

/** @type {(error: Error & {status?: number}) => void} The node has sent no overview. */
export function drawSilence(error) {
  setHeadline(error.status ? "This node refuses the console" : "This node does not respond");
  note("warning", `The figures below are old. The console keeps trying (${error.message}).`);
  note("last-known", null);
  const item = ({ node, url, onlyOn }) =>
    span(
      "",
      html("a", { href: url + location.hash }, `Node ${node}`),
      onlyOn && ` (only on ${onlyOn})`,
      down.includes(node) && " (was down)",
    );
  const items = [...consoles.values()].map(item);
  show("consoles", items.length > 0 ? ["Open another node's console:", items] : null);
}
