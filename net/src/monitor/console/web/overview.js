// The headline, the nodes, and the traffic of the cluster and of this node.
/* global document */

import { chart, linearScale, logScale } from "./charts.js";
import { byId, html, note, show, span } from "./dom.js";
import { bar, colour, setNodes, table } from "./parts.js";
import { shardLink } from "./shards.js";
import { NONE, age, bytes, count, latency, plural, rate, time } from "./units.js";

/**
 * A point has the ID, the records per second and the bytes per second of each leader.
 * @typedef {{timeMs: number, nodes: [number, number, number][]}} ClusterPoint
 * @typedef {{points: ClusterPoint[], problem: string | null}} Traffic
 */

/** A larger cluster's charts have only the total. */
const NODES_IN_CHART = 6;

/** The cluster's charts say when they began if the node's own charts are older by this much. */
const LATE_START_MS = 10_000;

/** @type {(overview: any) => string} */
const own = (overview) => (overview.node === null ? "this node" : `node ${overview.node}`);

/**
 * A point with the fields `records` and `bytes`, and `records1`, `bytes1` and so on for each node.
 * @type {(point: ClusterPoint) => any}
 */
function totals({ timeMs, nodes }) {
  const point = { timeMs, records: 0, bytes: 0 };
  for (const [id, records, size] of nodes) {
    point.records += point[`records${id}`] = records;
    point.bytes += point[`bytes${id}`] = size;
  }
  return point;
}

/** @type {(overview: any) => string} */
function headline(overview) {
  const down = overview.nodes.filter((node) => !node.isOnline);
  if (overview.nodes.length === 0) return "This node is starting";
  if (overview.controller === null) return "The cluster has no controller";
  if (down.length === 1) return `Node ${down[0].id} is offline`;
  if (down.length > 1) return `${down.length} of ${overview.nodes.length} nodes are offline`;
  const { length } = overview.nodes;
  return length === 1 ? "The node is online" : `All ${length} nodes are online`;
}

/** @type {(overview: any, traffic: Traffic | null) => any[]} */
function claim(overview, traffic) {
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
  const ofCluster = traffic?.points.map(totals).at(-1)?.records;
  const number = ofCluster ?? overview.points.at(-1)?.recordsIn ?? 0;
  const who = ofCluster === undefined ? "This node" : "The cluster";
  const records = html("b", {}, `${count(number)} records/s`);
  return overview.partitions === 0
    ? ["There are no topics yet."]
    : [all, health, `. ${who} receives `, records, "."];
}

/** @type {(node: any, overview: any) => HTMLElement} */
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

/** @type {(overview: any, traffic: Traffic | null) => void} */
function drawHeader(overview, traffic) {
  const facts = [
    `Millrace ${overview.version}`,
    overview.cluster && `cluster ${overview.cluster}`,
    `${own(overview)}, up for ${age(overview.uptimeSeconds)}, ${bytes(overview.memoryBytes)} of memory`,
  ];
  document.title = `${headline(overview)} · Millrace`;
  show("kicker", facts.filter(Boolean).join(" · "));
  show("headline", headline(overview));
  show("claim", claim(overview, traffic));
  const { whyNotReady } = overview;
  note("warning", whyNotReady && `This node is not ready (${whyNotReady}).`);
  show("moving", overview.reassigning > 0 ? count(overview.reassigning) : null);
}

/** @type {(overview: any) => void} */
function drawNodes(overview) {
  show("nodes", overview.nodes.map((node) => nodeCard(node, overview)));
  show("traffic", `Traffic on ${own(overview)}`);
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
    ["Shard", (it) => shardLink(it.id), "left"],
    ["CPU", (it) => [meter(it.cpu), `${count(it.cpu * 100)} %`], "left"],
    ["Buffers", (it) => [
      meter(it.bufferBytes / it.bufferLimitBytes),
      `${bytes(it.bufferBytes)} of ${bytes(it.bufferLimitBytes)}`,
    ], "left"],
    ["Replicas", (it) => count(it.replicas)],
    ["Connections", (it) => count(it.connections)],
  ], overview.shards);
}

/** @type {(overview: any, traffic: Traffic | null) => void} */
function drawCluster(overview, traffic) {
  byId("cluster").hidden = traffic === null;
  if (traffic === null) return;
  const brokers = overview.nodes.filter((node) => node.shards !== null).map((node) => node.id);
  const ids = brokers.length > NODES_IN_CHART ? [] : brokers;
  const idle = Object.fromEntries(ids.flatMap((id) => [[`records${id}`, 0], [`bytes${id}`, 0]]));
  const points = traffic.points.map((point) => ({ ...idle, ...totals(point) }));
  const series = (field) => [
    ["all", field, "total"],
    ...ids.map((id) => [`node ${id}`, `${field}${id}`, `${colour(id)} thin`]),
  ];
  const known = (format) => (value) => (value === null ? NONE : format(value));
  const records = "Records per second, by leader";
  chart("cluster-records", records, points, series("records"), linearScale, count);
  const size = "Bytes produced, by leader";
  chart("cluster-bytes", size, points, series("bytes"), linearScale, known(rate));
  const began = points[0]?.timeMs ?? Infinity;
  const since = points.length > 0 ? `began at ${time(began)}` : "begin in a moment";
  const isYoung = began - (overview.points[0]?.timeMs ?? 0) > LATE_START_MS;
  const cause = "because the cluster is sampled only while a console is open";
  note("cluster-began", isYoung && `These two charts ${since}, ${cause}.`);
  note("cluster-problem", traffic.problem && `These figures are incomplete: ${traffic.problem}`);
}

/** @type {(overview: any, traffic: Traffic | null) => void} */
export function drawOverview(overview, traffic) {
  if (document.body.classList.toggle("restricted", "restrictedUser" in overview)) {
    show("kicker", "Millrace");
    show("headline", `Topics and groups of ${overview.restrictedUser}`);
    show("claim", "Nodes and traffic need the Describe permission on the cluster.");
    return note("warning", null);
  }
  setNodes(overview.nodes.map((node) => node.id));
  drawHeader(overview, traffic);
  drawNodes(overview);
  drawCluster(overview, traffic);
}
