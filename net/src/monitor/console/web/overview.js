// The headline, the nodes, and the traffic of the cluster and of this node.
/* global document */

import { Refusal, load } from "./api.js";
import { chart, linearScale, logScale } from "./charts.js";
import { byId, html, note, show } from "./dom.js";
import { drawHealth, headline, isDown, nodeState } from "./health.js";
import { partitionSummary, setHeadline } from "./health.js";
import { bar, colour, setNodes, table } from "./parts.js";
import { shardLink } from "./shards.js";
import { age, bytes, count, latency, plural, rate } from "./units.js";

/**
 * A node's point has its time, and the records and the bytes per second.
 * @typedef {{id: number, points: number[][], problem: string | null}} NodeTraffic
 * @typedef {{timeMs: number, nodes: NodeTraffic[], problem?: string | null}} Traffic
 * @typedef {import("./health.js").Check} Check
 */

/** A larger cluster's charts have only the total. */
const NODES_IN_CHART = 6;

const CHART_SECONDS = 300;

/** A node's point stands for this long, unless another one follows. */
const POINT_MS = 3000;

/** @type {Check} */
const UNCHECKED = { isCurrent: false, ageSeconds: 0, failure: null, problems: [], notes: [], consoles: [] };

/**
 * The points of each node, which the page keeps after a node has stopped or restarted.
 * @type {Map<number, number[][]>}
 */
const histories = new Map();

/** @type {(overview: any) => string} */
const own = (overview) => (overview.node === null ? "this node" : `node ${overview.node}`);

/**
 * A point for each second, with the sums `records` and `bytes`, and `records1`, `bytes1` and so on
 * for each node. An unknown value is null.
 * @type {(traffic: Traffic) => any[]}
 */
function clusterPoints(traffic) {
  const startMs = (Math.floor(traffic.timeMs / 1000) - CHART_SECONDS + 1) * 1000;
  for (const { id, points } of traffic.nodes) {
    const isEarlier = ([timeMs]) => timeMs > startMs && timeMs < (points[0]?.[0] ?? Infinity) - 500;
    histories.set(id, [...(histories.get(id) ?? []).filter(isEarlier), ...points]);
  }
  const empty = (_, at) => ({ timeMs: startMs + at * 1000, records: null, bytes: null });
  const all = Array.from({ length: CHART_SECONDS }, empty);
  for (const [id, points] of histories) {
    let next = 0;
    for (const point of all) {
      while (points[next]?.[0] <= point.timeMs) next++;
      const [timeMs, records, size] = points[next - 1] ?? [];
      if (!(point.timeMs - timeMs < POINT_MS)) continue;
      point.records += point[`records${id}`] = records;
      point.bytes += point[`bytes${id}`] = size;
    }
  }
  const first = all.findIndex((point) => point.records !== null);
  return first < 0 ? [] : all.slice(first);
}

/** @type {(overview: any, check: Check, latest: any) => any[]} */
function claim(overview, check, latest) {
  if (overview.nodes.length === 0) return [];
  if (overview.partitions === 0) return ["There are no topics yet."];
  const all = `${plural(overview.partitions, "partition")} in ${plural(overview.topics, "topic")}`;
  const ofCluster = latest?.records ?? null;
  const isMissing = (node) => node.isOnline && node.shards !== null && !(`records${node.id}` in latest);
  const least = ofCluster !== null && overview.nodes.some(isMissing) ? "at least " : "";
  const number = ofCluster ?? overview.points.at(-1)?.recordsIn ?? 0;
  const who = ofCluster === null ? "This node" : "The cluster";
  const records = html("b", {}, `${least}${count(number)} records/s`);
  return [all, partitionSummary(check), `. ${who} receives `, records, "."];
}

/** @type {(node: any, overview: any, check: Check) => HTMLElement} */
function nodeCard(node, overview, check) {
  const role = node.id === overview.controller ? "controller" : node.isVoter ? "voter" : null;
  const facts = [node.address, node.rack && `rack ${node.rack}`, overview.nodes.length > 1 && role];
  const figures = [
    ["shards", node.shards],
    ["leaders", node.leaders],
    ["replicas", node.replicas],
    ["in sync", node.inSync],
  ].map(([label, number]) => html("div", {}, html("dt", {}, label), html("dd", {}, count(number))));
  const { isLastKnown } = overview;
  return html(
    "article",
    { class: `card ${isDown(node, check) ? "offline" : colour(node.id)}`, id: `node-${node.id}` },
    html("div", {}, html("h2", {}, `Node ${node.id}`), nodeState(node, check)),
    html("p", { class: "soft" }, facts.filter(Boolean).join(" · ")),
    html("dl", { class: isLastKnown ? "soft" : "" }, figures),
    isLastKnown ? html("p", { class: "soft" }, "These are the last known figures.") : null,
  );
}

/** @type {(overview: any, check: Check, latest: any) => void} */
function drawHeader(overview, check, latest) {
  const facts = [
    `Millrace ${overview.version}`,
    overview.cluster && `cluster ${overview.cluster}`,
    `${own(overview)}, up for ${age(overview.uptimeSeconds)}, ${bytes(overview.memoryBytes)} of memory`,
  ];
  show("kicker", facts.filter(Boolean).join(" · "));
  setHeadline(headline(overview.nodes, check));
  show("claim", claim(overview, check, latest));
  const { whyNotReady } = overview;
  note("warning", whyNotReady && `This node is not ready (${whyNotReady}).`);
  show("moving", overview.reassigning > 0 ? count(overview.reassigning) : null);
}

/** @type {(overview: any, check: Check) => void} */
function drawNodes(overview, check) {
  show("nodes", overview.nodes.map((node) => nodeCard(node, overview, check)));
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

/** @type {(overview: any, traffic: Traffic | null, points: any[]) => void} */
function drawCluster(overview, traffic, points) {
  byId("cluster").hidden = traffic === null;
  if (traffic === null) return;
  const brokers = overview.nodes.filter((node) => node.shards !== null).map((node) => node.id);
  const ids = brokers.length > NODES_IN_CHART ? [] : brokers;
  const series = (field) => [
    ["all", field, "total"],
    ...ids.map((id) => [`node ${id}`, `${field}${id}`, `${colour(id)} thin`]),
  ];
  const records = "Records per second, by leader";
  chart("cluster-records", records, points, series("records"), linearScale, count);
  chart("cluster-bytes", "Bytes produced, by leader", points, series("bytes"), linearScale, rate);
  const gaps = brokers.filter((id) => points.some((point) => !(`records${id}` in point)));
  const lacking = `${gaps.length > 1 ? "nodes" : "node"} ${gaps.join(", ")}`;
  note("cluster-gaps", gaps.length > 0 && `For part of this time, the totals lack ${lacking}.`);
  const problems = traffic.nodes.map((it) => it.problem && `node ${it.id}: ${it.problem}`);
  const problem = [traffic.problem, ...problems].filter(Boolean).join("; ");
  note("cluster-problem", problem && `These figures are incomplete: ${problem}`);
}

/** @type {() => Promise<[any, Check | null, Traffic | null]>} */
export async function loadOverview() {
  const overview = await load("overview");
  if (!overview.cluster) return [overview, null, null];
  const refused = (error) =>
    error instanceof Refusal ? { ...UNCHECKED, failure: error.message } : Promise.reject(error);
  // A hidden tab shows only its title.
  const traffic = document.hidden ? null : load("traffic");
  return Promise.all([overview, load("health").catch(refused), traffic]);
}

/** @type {(overview: any, latestCheck: Check | null, traffic: Traffic | null) => void} */
export function drawOverview(overview, latestCheck, traffic) {
  const check = latestCheck ?? UNCHECKED;
  drawHealth(overview, check);
  if (document.body.classList.toggle("restricted", "restrictedUser" in overview)) {
    show("kicker", "Millrace");
    setHeadline(`Topics and groups of ${overview.restrictedUser}`);
    show("claim", "Nodes and traffic need the Describe permission on the cluster.");
    return note("warning", null);
  }
  const points = traffic === null ? [] : clusterPoints(traffic);
  setNodes(overview.nodes.map((node) => node.id));
  drawHeader(overview, check, points.at(-1));
  drawNodes(overview, check);
  drawCluster(overview, traffic, points);
}
