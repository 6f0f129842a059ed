// The tables of groups, topics and partitions.

import { trend } from "./charts.js";
import { show, span } from "./dom.js";
import { bar, chip, colour, link, name, pager, recordLink, some, table } from "./parts.js";
import { withUncommitted } from "./parts.js";
import { shardLink } from "./shards.js";
import { NONE, age, bytes, count, rate } from "./units.js";

/** @typedef {import("./parts.js").Page} Page */

const TREND_POINTS = 90;

/**
 * The last values of the lag of each group that is shown.
 * @type {Map<string, number[]>}
 */
let trends = new Map();

/** @type {(group: any) => import("./dom.js").Child} */
function groupState({ isStalled, stuck, state }) {
  if (isStalled) return span("bad", "Stalled");
  if (stuck === null) return state;
  const { topic, partition, offset, seconds } = stuck;
  const text = span("bad", `Stuck for ${age(seconds)}`);
  return offset === null ? text : recordLink(topic, partition, offset, text);
}

/** @type {(groups: Page & {isComplete: boolean, ageSeconds: number} | null) => void} */
export function drawGroups(groups) {
  if (groups === null) {
    show("groups");
    return show("groups-pages", span("", "This node does not measure consumer lag."));
  }
  const history = (group) => [...(trends.get(group.id) ?? []), group.lagRecords ?? 0];
  trends = new Map(groups.rows.map((group) => [group.id, history(group).slice(-TREND_POINTS)]));
  table("groups", [
    ["Group", (it) => link("group", it.id), "left"],
    ["Type", (it) => it.type, "left"],
    ["State", groupState, "left"],
    ["Topics", (it) => some(it.topics, it.topicCount), "left"],
    ["Coordinator", (it) => ((it.coordinator ?? -1) < 0 ? NONE : chip(it.coordinator)), "left"],
    ["Members", (it) => count(it.members)],
    ["Trend", (it) => trend(trends.get(it.id))],
    ["Lag, records", (it) => span("lag", withUncommitted(count(it.lagRecords), it))],
    ["Lag, time", (it) => age(it.lagSeconds)],
  ], groups.rows);
  let note = groups.total === 0 ? "No groups." : "";
  if (groups.rows.some((it) => it.stuck)) note = "Select “Stuck” to see the group's next record.";
  if (!groups.isComplete) note = "Looking for groups on all nodes…";
  if (groups.ageSeconds > 15) note = `Lag was last measured ${age(groups.ageSeconds)} ago.`;
  pager("groups", groups, note);
}

/**
 * The state of a topic, with counts, or of one partition.
 * @type {(row: any) => import("./dom.js").Child}
 */
function health(row) {
  const number = (value) => ("partitions" in row ? `${count(value)} ` : "");
  if (row.offline > 0) return span("bad", `${number(row.offline)}offline`);
  if (row.underMinIsr > 0) return span("bad", `${number(row.underMinIsr)}below min ISR`);
  if (row.underReplicated > 0) return span("bad", `${number(row.underReplicated)}under-replicated`);
  return row.reassigning > 0 ? `${number(row.reassigning)}reassigning` : span("good", "in sync");
}

/**
 * The bytes of a tiered topic in the bucket. A node knows only those of the partitions it leads.
 * @type {(topic: any) => import("./dom.js").Child}
 */
function remoteSize({ remote, partitions }) {
  if (remote === null) return null;
  if (remote.partitions === 0) return NONE;
  const part = `${count(remote.partitions)} of ${count(partitions)} partitions: `;
  return [remote.partitions < partitions ? span("soft", part) : null, bytes(remote.sizeBytes)];
}

/** @type {(topics: Page) => void} */
export function drawTopics(topics) {
  const leaders = (topic) => {
    const title = topic.leaders.map(([node, n]) => `${node < 0 ? "none" : `node ${node}`}: ${n}`);
    const parts = topic.leaders.map(([node, n]) => [colour(node), n / topic.partitions]);
    return bar("", title.join(", "), parts);
  };
  const isTiered = topics.rows.some((it) => it.remote);
  const size = isTiered ? "Local size" : "Size";
  const remote = isTiered ? [["Remote size", remoteSize]] : [];
  const ofCluster = [
    ["Records/s", (it) => count(it.cluster.recordsIn)],
    ["Produced", (it) => rate(it.cluster.bytesIn)],
    [size, (it) => bytes(it.cluster.sizeBytes)],
    ...remote,
    ["Fetched here", (it) => rate(it.bytesOut)],
  ];
  const ofNode = [
    ["Produced here", (it) => rate(it.bytesIn)],
    [`${size} here`, (it) => bytes(it.sizeBytes)],
    ...remote,
    ["Fetched here", (it) => rate(it.bytesOut)],
  ];
  table("topics", [
    ["Topic", (it) => link("topic", it.name), "left"],
    ["State", health, "left"],
    ["Leaders", leaders, "left"],
    ["Partitions", (it) => count(it.partitions)],
    ["Replicas", (it) => count(it.replicas)],
    ...(topics.rows[0]?.cluster ? ofCluster : ofNode),
  ], topics.rows);
  const hint = "Select a topic to see its partitions, groups, records and settings.";
  pager("topics", topics, topics.total === 0 ? "No topics." : hint);
}

/** @type {(verdict: string | null) => import("./dom.js").Child} */
const noLeader = (verdict) => (verdict ? span("verdict", `none, ${verdict}`) : "none");

/** @type {(partitions: Page) => void} */
export function drawPartitions(partitions) {
  const isTiered = partitions.rows.some((it) => it.remote);
  table("partitions", [
    ["Partition", (it) => String(it.index), "left"],
    ["State", health, "left"],
    ["Leader", (it) => (it.leader < 0 ? noLeader(it.verdict) : chip(it.leader)), "left"],
    ["Replicas", (it) => it.replicas.map((node) => chip(node, it.isr.includes(node))), "left"],
    ["ISR", (it) => it.isr.map((node) => chip(node)), "left"],
    ["Shard here", (it) => (it.shard === null ? NONE : shardLink(it.shard)), "left"],
    ["Log directory here", (it) => name(it.directory ?? NONE), "left"],
    ["Leader epoch", (it) => count(it.epoch)],
    ["End offset", (it) => count(it.endOffset)],
    [isTiered ? "Local size" : "Size", (it) => bytes(it.sizeBytes)],
    ...(isTiered ? [["Remote size", (it) => bytes(it.remote.sizeBytes)]] : []),
  ], partitions.rows);
  const hasGap = partitions.rows.some((it) => it.remote?.sizeBytes === null);
  const note = hasGap ? "Only a partition's leader knows its remote size, from the bucket." : "";
  pager("partitions", partitions, partitions.total === 0 ? "There is no such topic." : note);
}
