// The view of this node's shards, and of the heaviest partitions and clients of one of them.

import { html, show } from "./dom.js";
import { bar, link, name, table } from "./parts.js";
import { NONE, count, rate } from "./units.js";

/** @typedef {[string, (row: any) => import("./dom.js").Child, string?]} Column */

/** @type {(requests: string) => Column[]} */
const rateColumns = (requests) => [
  [requests, (it) => count(it.rate.requests)],
  ["In", (it) => rate(it.rate.bytesIn)],
  ["Out", (it) => rate(it.rate.bytesOut)],
];

/** @type {(id: number) => import("./dom.js").Child} */
export const shardLink = (id) => html("a", { href: `#view=shards&shard=${id}` }, String(id));

/**
 * `chosen` is the number of the shard whose details are shown. Without it, that is the busiest.
 * @type {(loaded: {shards: any[], chosen: string}) => void}
 */
export function drawShards({ shards, chosen }) {
  const busiest = shards.reduce((most, it) => (it.cpu > most.cpu ? it : most), shards[0]);
  const shown = shards.find((it) => String(it.id) === chosen) ?? busiest;
  const heaviest = ([first], text) => (first ? name(text(first)) : NONE);
  const meter = (it) => bar("meter", "", [["c0", it.cpu]]);
  table("shard-loads", [
    ["Shard", (it) => [shardLink(it.id), it === shown ? " (below)" : ""], "left"],
    ["CPU", (it) => [meter(it), `${count(it.cpu * 100)} %`], "left"],
    ["Connections", (it) => count(it.connections)],
    ["Requests/s", (it) => count(it.ofClients.requests)],
    ["Replicas", (it) => count(it.replicas)],
    ["Written", (it) => rate(it.ofPartitions.bytesIn)],
    ["Read", (it) => rate(it.ofPartitions.bytesOut)],
    ["Heaviest partition", (it) => heaviest(it.partitions, (p) => `${p.topic}-${p.index}`), "left"],
    ["Heaviest client", (it) => heaviest(it.clients, (c) => c.id || c.address), "left"],
  ], shards);
  if (!shown) return;
  const title = (what, rows) =>
    rows.length > 0 ? `Heaviest ${what} of shard ${shown.id}` : `Shard ${shown.id} has no busy ${what}`;
  show("shard-partitions-title", title("partitions", shown.partitions));
  table("shard-partitions", [
    ["Topic", (it) => link("topic", it.topic), "left"],
    ["Partition", (it) => String(it.index), "left"],
    ["Role", (it) => (it.isLeader ? "leader" : "follower"), "left"],
    ["Log directory", (it) => name(it.directory), "left"],
    ...rateColumns("Operations/s"),
  ], shown.partitions);
  show("shard-clients-title", title("clients", shown.clients));
  table("shard-clients", [
    ["Client ID", (it) => name(it.id || NONE), "left"],
    ["User", (it) => name(it.user), "left"],
    ["Address", (it) => it.address, "left"],
    ...rateColumns("Requests/s"),
  ], shown.clients);
}
