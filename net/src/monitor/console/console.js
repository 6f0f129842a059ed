// Polls this node and draws the console. Every string becomes a text node, never markup.
/* global document, location, window */
"use strict";

const POLL_MS = 1000;
const TIMEOUT_MS = 5000;
const COLOURS = 6;
const TREND_POINTS = 90;
const CHART = { width: 492, height: 190, left: 64, top: 8, bottom: 24 };

const pages = { groups: 0, topics: 0, partitions: 0 };
let trends = new Map();
let nodeIds = [];
let round = 0;
let timer;

const byId = (id) => document.getElementById(id);

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children.flat(Infinity).filter((child) => child !== null));
  return element;
}

const html = (tag, attributes, ...children) =>
  fill(document.createElement(tag), attributes, children);
const svg = (tag, attributes, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
const span = (style, ...children) => html("span", { class: style }, children);

// Changes only what differs, so that focus, selection and a click in progress survive a refresh.
function patch(parent, children) {
  children.forEach((child, at) => {
    const old = parent.childNodes[at];
    if (!old) parent.append(child);
    else if (old.isEqualNode(child)) return;
    else if (old.hasChildNodes() && old.cloneNode().isEqualNode(child.cloneNode())) {
      patch(old, [...child.childNodes]);
    } else old.replaceWith(child);
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

const show = (id, ...children) => patch(byId(id), [...html("div", {}, children).childNodes]);

// Numbers and units.

const NONE = "–";
const count = (number) => (number === null ? NONE : Math.round(number).toLocaleString("en-US"));
const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
const rounded = (number) => String(Number(number.toPrecision(3)));

function bytes(number) {
  if (number === null) return NONE;
  const units = ["B", "kB", "MB", "GB", "TB", "PB"];
  let at = 0;
  for (; number >= 999.5 && at < units.length - 1; at++) number /= 1000;
  return `${at === 0 ? Math.round(number) : rounded(number)} ${units[at]}`;
}

const rate = (number) => (number ? `${bytes(number)}/s` : "0");

function latency(seconds) {
  if (seconds === null) return NONE;
  if (seconds === 0) return "0";
  if (seconds < 1e-3) return `${rounded(seconds * 1e6)} µs`;
  return seconds < 1 ? `${rounded(seconds * 1e3)} ms` : `${rounded(seconds)} s`;
}

function age(seconds) {
  if (seconds === null) return NONE;
  if (seconds < 120) return `${seconds < 10 ? Number(seconds.toFixed(1)) : Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${count(seconds / 86400)} days`;
}

// Parts.

const colour = (node) =>
  node < 0 ? "offline" : `c${Math.max(nodeIds.indexOf(node), 0) % COLOURS}`;
const chip = (node, isIn = true) => span(`chip ${isIn ? colour(node) : "offline"}`, String(node));
const name = (text) => html("span", { class: "name", title: text }, text);

// `parts` are pairs of a class and a share of the width.
function bar(style, title, parts) {
  const pieces = parts.map(([pieceStyle, share]) => {
    const piece = html("i", { class: pieceStyle });
    piece.style.width = `${(share * 100).toFixed(1)}%`;
    return piece;
  });
  return html("span", { class: `bar ${style}`, title }, pieces);
}

// A column is its heading, a function from a row to a cell, and an optional class.
function table(id, columns, rows) {
  if (rows.length === 0) return show(id);
  const heads = columns.map(([heading, , style = ""]) => html("th", { class: style }, heading));
  const cells = (row) =>
    columns.map(([, cell, style = ""]) => html("td", { class: style }, cell(row)));
  const body = rows.map((row) => html("tr", {}, cells(row)));
  show(id, html("thead", {}, html("tr", {}, heads)), html("tbody", {}, body));
}

function pager(id, { total, page, pageSize }, note) {
  pages[id] = page;
  if (total <= pageSize) return show(`${id}-pages`, note ? span("", note) : null);
  const last = Math.min((page + 1) * pageSize, total);
  const button = (text, step, isOff) =>
    html("button", { "data-table": id, "data-step": step, ...(isOff && { disabled: "" }) }, text);
  const range = `${count(page * pageSize + 1)} to ${count(last)} of ${count(total)}. ${note}`;
  const buttons = [button("Previous", -1, page === 0), button("Next", 1, last === total)];
  show(`${id}-pages`, span("", range), buttons);
}

// A path through `points`, with a gap at each one whose y is null.
function line(points) {
  const step = ([x, y], at) => {
    if (y === null) return "";
    const place = `${x.toFixed(1)} ${y.toFixed(1)}`;
    return at > 0 && points[at - 1][1] !== null ? `L${place}` : `M${place}h0`;
  };
  return points.map(step).join("");
}

// Round ticks from 0, at most five of them above it.
function linearScale(values) {
  const most = Math.max(...values, 1000);
  const power = 10 ** Math.floor(Math.log10(most / 5));
  const step = [1, 2, 5, 10].map((it) => it * power).find((it) => most / it <= 5);
  const ticks = Array.from({ length: Math.ceil(most / step) + 1 }, (_, at) => at * step);
  return { ticks, share: (value) => value / ticks.at(-1) };
}

// Powers of ten around the values, at least two of them apart.
function logScale(values) {
  const powers = values.length > 0 ? values.map(Math.log10) : [-3.5];
  const low = Math.floor(Math.min(...powers));
  const high = Math.max(Math.ceil(Math.max(...powers)), low + 2);
  const ticks = Array.from({ length: high - low + 1 }, (_, at) => 10 ** (low + at));
  return { ticks, share: (value) => (Math.log10(value) - low) / (high - low) };
}

// A series is its label, its field in a point, and its class.
function chart(id, title, points, series, scaleOf, format) {
  const { width, height, left, top, bottom } = CHART;
  const endMs = points.at(-1)?.timeMs ?? 0;
  const known = (endMs - (points[0]?.timeMs ?? 0)) / 1000;
  const [seconds, step] = [[60, 15], [120, 30]].find(([it]) => known <= it * 1.5) ?? [300, 60];
  const shown = points.filter((point) => endMs - point.timeMs <= seconds * 1000);
  const values = series.flatMap(([, field]) => shown.map((point) => point[field]));
  const scale = scaleOf(values.filter((value) => value > 0));
  const x = (ago) => width - (ago / seconds) * (width - left);
  const y = (value) => height - bottom - scale.share(value) * (height - bottom - top);
  const grid = scale.ticks.map((tick) => [
    svg("line", { class: "grid", x1: left, x2: width, y1: y(tick), y2: y(tick) }),
    svg("text", { x: left - 8, y: y(tick) + 4, "text-anchor": "end" }, format(tick)),
  ]);
  const times = Array.from({ length: seconds / step + 1 }, (_, at) => {
    const text = at === 0 ? "now" : step < 60 ? `−${at * step} s` : `−${at} min`;
    const anchor = at === 0 ? "end" : "middle";
    return svg("text", { x: x(at * step), y: height - 4, "text-anchor": anchor }, text);
  });
  const lines = series.map(([, field, style]) => {
    const places = shown.map((point) => [
      x((endMs - point.timeMs) / 1000),
      point[field] === null ? null : y(point[field]),
    ]);
    const isFilled = scaleOf === linearScale && places.length > 0;
    const area = isFilled ? `${line(places)}V${y(0)}H${places[0][0]}Z` : "";
    const path = (pathStyle, d) => svg("path", { class: pathStyle, d });
    return svg("g", { class: style }, path("area", area), path("line", line(places)));
  });
  const key = series.map(([label, field, style]) =>
    span(style, html("b", {}, label), format(points.at(-1)?.[field] ?? null)));
  const attributes = { viewBox: `0 0 ${width} ${height}`, role: "img", "aria-label": title };
  const caption = html("figcaption", {}, html("h3", {}, title), html("p", { class: "key" }, key));
  show(id, caption, svg("svg", attributes, grid, times, lines.reverse()));
}

// The cluster.

function headline(overview) {
  const down = overview.nodes.filter((node) => !node.isOnline);
  if (overview.nodes.length === 0) return "This node is starting";
  if (overview.controller === null) return "The cluster has no controller";
  if (down.length === 1) return `Node ${down[0].id} is offline`;
  if (down.length > 1) return `${down.length} of ${overview.nodes.length} nodes are offline`;
  const { length } = overview.nodes;
  return length === 1 ? "The node is online" : `All ${length} nodes are online`;
}

function claim(overview) {
  if (overview.nodes.length === 0) return [];
  const all = `${plural(overview.partitions, "partition")} in ${plural(overview.topics, "topic")}`;
  const problems = [
    [overview.offline, "offline"],
    [overview.underMinIsr, "below min.insync.replicas"],
    [overview.underReplicated, "under-replicated"],
    [overview.failedReplicas, "failed on this node"],
  ].filter(([number]) => number > 0);
  const parts = problems.map(([number, what]) => [", ", span("bad", `${count(number)} ${what}`)]);
  const health = parts.length > 0 ? parts : [", ", html("b", { class: "good" }, "all in sync")];
  const records = html("b", {}, `${count(overview.points.at(-1)?.recordsIn ?? 0)} records/s`);
  return overview.partitions === 0
    ? ["There are no topics yet."]
    : [all, health, ". This node receives ", records, "."];
}

function nodeCard(node, overview) {
  const role = node.id === overview.controller ? "controller" : node.isVoter ? "voter" : null;
  const facts = [node.address, node.rack && `rack ${node.rack}`, overview.nodes.length > 1 && role];
  const figures = [
    ["shards", node.shards],
    ["leaders", node.leaders],
    ["replicas", node.replicas],
    ["in sync", node.inSync],
  ].map(([label, number]) => html("div", {}, html("dt", {}, label), html("dd", {}, count(number))));
  const state = node.isOnline ? span("good", "online") : span("bad", "offline");
  return html(
    "article",
    { class: `card ${node.isOnline ? colour(node.id) : "offline"}`, id: `node-${node.id}` },
    html("div", {}, html("h2", {}, `Node ${node.id}`), state),
    html("p", { class: "soft" }, facts.filter(Boolean).join(" · ")),
    html("dl", {}, figures),
  );
}

function drawOverview(overview) {
  nodeIds = overview.nodes.map((node) => node.id);
  const own = overview.node === null ? "this node" : `node ${overview.node}`;
  const facts = [
    `Millrace ${overview.version}`,
    overview.cluster && `cluster ${overview.cluster}`,
    `${own}, up for ${age(overview.uptimeSeconds)}, ${bytes(overview.memoryBytes)} of memory`,
  ];
  document.title = `${headline(overview)} · Millrace`;
  show("kicker", facts.filter(Boolean).join(" · "));
  show("headline", headline(overview));
  show("claim", claim(overview));
  warn(overview.whyNotReady && `This node is not ready (${overview.whyNotReady}).`);
  show("nodes", overview.nodes.map((node) => nodeCard(node, overview)));
  show("traffic", `Traffic on ${own}`);
  const traffic = [["produced", "bytesIn", "c0"], ["fetched", "bytesOut", "c2"]];
  chart("throughput", "Throughput", overview.points, traffic, linearScale, rate);
  const times = [
    ["p50", "produceP50", "c0"],
    ["p99", "produceP99", "c1"],
    ["fsync p99", "fsyncP99", "floor"],
  ];
  chart("latency", "Produce latency", overview.points, times, logScale, latency);
  const meter = (share) => bar("meter", "", [[colour(overview.node), share]]);
  table("shards", [
    ["Shard", (it) => String(it.id), "left"],
    ["CPU", (it) => [meter(it.cpu), `${count(it.cpu * 100)} %`], "left"],
    ["Buffers", (it) => [
      meter(it.bufferBytes / it.bufferLimitBytes),
      `${bytes(it.bufferBytes)} of ${bytes(it.bufferLimitBytes)}`,
    ], "left"],
    ["Replicas", (it) => count(it.replicas)],
    ["Connections", (it) => count(it.connections)],
  ], overview.shards);
}

function warn(text) {
  byId("warning").hidden = !text;
  show("warning", text || null);
}

// The tables.

function trend(values) {
  const most = Math.max(...values, 1);
  const step = 96 / Math.max(values.length - 1, 1);
  const places = values.map((value, at) => [step * at, 17 - (16 * value) / most]);
  const isGrowing =
    values.at(-1) > values[0] && values.every((it, at) => it >= (values[at - 1] ?? 0));
  const attributes = { class: `trend ${isGrowing ? "c1" : "c0"}`, viewBox: "0 0 96 18" };
  return svg("svg", attributes, svg("path", { class: "line", d: line(places) }));
}

function drawGroups(groups) {
  if (groups === null) {
    show("groups");
    return show("groups-pages", span("", "This node does not measure consumer lag."));
  }
  const history = (group) => [...(trends.get(group.id) ?? []), group.lagRecords ?? 0];
  trends = new Map(groups.rows.map((group) => [group.id, history(group).slice(-TREND_POINTS)]));
  const topics = ({ topics, topicCount }) =>
    topics.join(", ") + (topicCount > topics.length ? `, +${topicCount - topics.length}` : "");
  table("groups", [
    ["Group", (it) => name(it.id), "left"],
    ["State", (it) => it.state, "left"],
    ["Topics", (it) => name(topics(it)), "left"],
    ["Coordinator", (it) => ((it.coordinator ?? -1) < 0 ? NONE : chip(it.coordinator)), "left"],
    ["Members", (it) => count(it.members)],
    ["Trend", (it) => trend(trends.get(it.id))],
    ["Lag, records", (it) => span("lag", count(it.lagRecords))],
    ["Lag, time", (it) => age(it.lagSeconds)],
  ], groups.rows);
  let note = groups.total === 0 ? "No groups." : "";
  if (!groups.isComplete) note = "Looking for groups on all nodes…";
  if (groups.ageSeconds > 15) note = `Lag was last measured ${age(groups.ageSeconds)} ago.`;
  pager("groups", groups, note);
}

// The state of a topic, with counts, or of one partition.
function health(row) {
  const number = (value) => ("partitions" in row ? `${count(value)} ` : "");
  if (row.offline > 0) return span("bad", `${number(row.offline)}offline`);
  if (row.underMinIsr > 0) return span("bad", `${number(row.underMinIsr)}below min ISR`);
  if (row.underReplicated > 0) return span("bad", `${number(row.underReplicated)}under-replicated`);
  return row.reassigning > 0 ? `${number(row.reassigning)}reassigning` : span("good", "in sync");
}

const chosenTopic = () => new URLSearchParams(location.hash.slice(1)).get("topic") ?? "";

function drawTopics(topics) {
  const link = (topic) => {
    const current = topic === chosenTopic() && { "aria-current": "true" };
    return html("a", { href: `#topic=${encodeURIComponent(topic)}`, ...current }, name(topic));
  };
  const leaders = (topic) => {
    const title = topic.leaders.map(([node, n]) => `${node < 0 ? "none" : `node ${node}`}: ${n}`);
    const parts = topic.leaders.map(([node, n]) => [colour(node), n / topic.partitions]);
    return bar("", title.join(", "), parts);
  };
  table("topics", [
    ["Topic", (it) => link(it.name), "left"],
    ["State", health, "left"],
    ["Leaders", leaders, "left"],
    ["Partitions", (it) => count(it.partitions)],
    ["Replicas", (it) => count(it.replicas)],
    ["Produced", (it) => rate(it.bytesIn)],
    ["Fetched", (it) => rate(it.bytesOut)],
    ["Size", (it) => bytes(it.sizeBytes)],
  ], topics.rows);
  const note = topics.total === 0 ? "No topics." : "Select a topic to see its partitions.";
  pager("topics", topics, note);
}

function drawPartitions(partitions) {
  byId("detail").hidden = partitions === null;
  if (partitions === null) return;
  show("detail-title", `Partitions of ${chosenTopic()}`);
  table("partitions", [
    ["Partition", (it) => String(it.index), "left"],
    ["State", health, "left"],
    ["Leader", (it) => (it.leader < 0 ? "none" : chip(it.leader)), "left"],
    ["Replicas", (it) => it.replicas.map((node) => chip(node, it.isr.includes(node))), "left"],
    ["ISR", (it) => it.isr.map((node) => chip(node)), "left"],
    ["Leader epoch", (it) => count(it.epoch)],
    ["End offset", (it) => count(it.endOffset)],
    ["Size", (it) => bytes(it.sizeBytes)],
  ], partitions.rows);
  pager("partitions", partitions, partitions.total === 0 ? "There is no such topic." : "");
}

// Polling.

async function load(what, filter = "") {
  const query = `name=${encodeURIComponent(filter)}&page=${pages[what] ?? 0}`;
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(`console/${what}?${query}`, { signal });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

async function refresh() {
  clearTimeout(timer);
  const own = ++round;
  const loaded = await Promise.all([
    load("overview"),
    load("groups", byId("groups-filter").value),
    load("topics", byId("topics-filter").value),
    chosenTopic() ? load("partitions", chosenTopic()) : null,
  ]).catch((error) => error);
  // A newer refresh has begun meanwhile.
  if (own !== round) return;
  if (!document.hidden) timer = setTimeout(refresh, POLL_MS);
  document.body.classList.toggle("stale", !Array.isArray(loaded));
  if (Array.isArray(loaded)) {
    [drawOverview, drawGroups, drawTopics, drawPartitions].forEach((draw, at) => draw(loaded[at]));
  } else {
    show("headline", "This node does not respond");
    warn(`The figures below are old. The console keeps trying (${loaded.message.trim()}).`);
  }
}

for (const id of ["groups", "topics"]) {
  byId(`${id}-filter`).addEventListener("input", () => {
    pages[id] = 0;
    refresh();
  });
}
document.addEventListener("click", ({ target: { dataset } }) => {
  if (!dataset?.table) return;
  pages[dataset.table] += Number(dataset.step);
  refresh();
});
window.addEventListener("hashchange", async () => {
  pages.partitions = 0;
  await refresh();
  byId("detail").scrollIntoView({ behavior: "smooth", block: "nearest" });
});
document.addEventListener("visibilitychange", refresh);
refresh();
