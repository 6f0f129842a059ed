// The tables of groups, topics and partitions.

import { address } from "./address.js";
import { trend } from "./charts.js";
import { show, span } from "./dom.js";
import { partitionState } from "./health.js";
import { bar, chip, colour, link, name, pager, recordLink, some, table } from "./parts.js";
import { withUncommitted } from "./parts.js";
import { shardLink } from "./shards.js";
import { NONE, age, atLeast, bytes, count, rate } from "./units.js";

/** @typedef {import("./parts.js").Page} Page */

const TREND_POINTS = 90;

/** A lag that was measured longer ago is shown with its age. */
const OLD_SECONDS = 15;

/**
 * The last values of the lag of each group that is shown.
 * @type {Map<string, (number | null)[]>}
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

/** @type {(groups: Page & Record<string, any> | null) => void} */
export function drawGroups(groups) {
  if (groups === null) {
    show("groups");
    return show("groups-pages", span("", "This node does not measure consumer lag."));
  }
  const isOld = (group) => group.ageSeconds > OLD_SECONDS;
  const measured = (group) => (isOld(group) ? span("soft", `${age(group.ageSeconds)} ago: `) : null);
  const latest = (group) => (isOld(group) || group.unknown > 0 ? null : group.lagRecords);
  // A topic's list has only a part of each group's lag.
  const key = (group) => `${address().topic ?? ""}/${group.id}`;
  const history = (group) => [...(trends.get(key(group)) ?? []), latest(group)];
  trends = new Map(groups.rows.map((group) => [key(group), history(group).slice(-TREND_POINTS)]));
  table("groups", [
    ["Group", (it) => link("group", it.id), "left"],
    ["Type", (it) => it.type, "left"],
    ["State", groupState, "left"],
    ["Topics", (it) => some(it.topics, it.topicCount), "left"],
    ["Coordinator", (it) => ((it.coordinator ?? -1) < 0 ? NONE : chip(it.coordinator)), "left"],
    ["Members", (it) => count(it.members)],
    ["Trend", (it) => trend(trends.get(key(it)))],
    ["Lag, records", (it) => [measured(it), span("lag", withUncommitted(count(it.lagRecords), it))]],
    ["Lag, time", (it) => atLeast(age(it.lagSeconds), it.unknown + it.unmeasured)],
  ], groups.rows);
  const isWhole = groups.isComplete && groups.missing === null;
  const notes = [
    groups.total === 0 && isWhole && "No groups.",
    groups.missing,
    !groups.isComplete && "Looking for groups on all nodes…",
    groups.ageSeconds > OLD_SECONDS && `Lag was last measured ${age(groups.ageSeconds)} ago.`,
    groups.rows.some((it) => it.unknown > 0) && "“≥” marks a lag with unknown partitions.",
    groups.rows.some((it) => it.stuck) && "Select “Stuck” to see the group's next record.",
  ];
  pager("groups", groups, notes.filter(Boolean).join(" "));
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
    ["Records/s", (it) => atLeast(count(it.cluster.recordsIn), it.cluster.unknown)],
    ["Produced", (it) => atLeast(rate(it.cluster.bytesIn), it.cluster.unknown)],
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
    ["State", partitionState, "left"],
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
    ["State", partitionState, "left"],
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
