// The views of a topic's settings, one group, open transactions, reassignments, ACLs and
// subscriptions to client metrics.

import { removeAclButton } from "./access.js";
import { changeButton } from "./change.js";
import { visible } from "./contents.js";
import { html, note, show, span } from "./dom.js";
import { bar, chip, colour, link, name, pager, recordLink, some, table } from "./parts.js";
import { withUncommitted } from "./parts.js";
import { resetButton, skipButton } from "./reset.js";
import { NONE, age, bytes, count, plural } from "./units.js";

/** @typedef {import("./parts.js").Page} Page */

/** @type {(settings: {rows: any[]}) => void} */
export function drawSettings({ rows }) {
  const marked = (row, text) => (row.source === "default" ? text : html("b", {}, text));
  const meaning = ({ doc, hasEffect }) => {
    const ignored = hasEffect ? null : [html("b", {}, "No effect in Millrace."), " "];
    return span("soft", ignored, doc.replaceAll("`", ""));
  };
  table("settings", [
    ["Setting", (it) => marked(it, it.name), "left"],
    ["Value", (it) => marked(it, visible(it.value || NONE)), "wrap"],
    ["Source", (it) => it.source, "left"],
    ["Meaning", meaning, "wrap"],
  ], rows);
}

/** @type {(partition: any) => import("./dom.js").Child} */
function nextRecord({ topic, partition, committed, start, end, stuckSeconds }) {
  const offset = committed ?? start;
  if (offset === null || end === null || offset >= end) return NONE;
  const text = stuckSeconds === null ? "Show" : span("bad", `Stuck for ${age(stuckSeconds)}`);
  return recordLink(topic, partition, offset, text);
}

/** @type {(group: {members: Page, partitions: Page} & Record<string, any>) => void} */
export function drawGroup(group) {
  const { type, state, assignor, coordinator, lag, uncommitted, members, partitions } = group;
  const isShare = type === "share";
  const kind = type === "consumer" ? null : `A ${type} group. `;
  const missing = isShare ? "There is no start offset" : "No offset is committed";
  const how = assignor ? `, assigned by ${visible(assignor)}` : "";
  const least = group.unknown > 0 ? "at least " : "";
  const behind =
    lag === null ? null : [" The lag is ", html("b", {}, least + plural(lag, "record")), "."];
  const gaps = least ? ` The lag of ${plural(group.unknown, "partition")} is unknown.` : null;
  const facts = `${state} with ${plural(members.total, "member")}${how}, on node ${coordinator}.`;
  const most = group.uncommittedRecords;
  const unknown =
    ` ${missing} for ${plural(uncommitted, "assigned partition")}, whose lag is` +
    ` ${most > 0 ? "up to " : ""}${plural(most, "record")}.`;
  show("group-claim", kind, facts, behind, gaps, uncommitted > 0 ? unknown : null);
  const deleteButton = changeButton("Delete the group", "delete-group", { group: group.id });
  show("group-changes", resetButton(group.id), deleteButton);
  const stalled = partitions.rows.filter((it) => it.stall !== null);
  const stall = (it) => `Delivery is stalled in ${it.topic}-${it.partition}: ${it.stall}.`;
  note("group-stall", stalled.map(stall).join("\n"));
  const lagColumns = (rows) => {
    const most = Math.max(...rows.map((it) => it.lag ?? 0), 1);
    return [
      ["", (it) => bar("meter", "", [["c0", (it.lag ?? 0) / most]])],
      ["Lag, records", (it) => span("lag", withUncommitted(count(it.lag), it))],
    ];
  };
  const tasks = [
    ["Active tasks", (it) => count(it.activeTasks)],
    ["Standby tasks", (it) => count(it.standbyTasks)],
  ];
  table("members", [
    ["Client ID", (it) => name(it.clientId), "left"],
    ["Member", (it) => name(it.instanceId ?? it.memberId), "left"],
    ["Host", (it) => name(it.host), "left"],
    ["Partitions", (it) => count(it.partitions)],
    ...(type === "streams" ? tasks : []),
    ...(isShare ? [] : lagColumns(members.rows)),
  ], members.rows);
  pager("members", members, members.total === 0 ? "The group has no members." : "");
  table("offsets", [
    ["Topic", (it) => link("topic", it.topic), "left"],
    ["Partition", (it) => String(it.partition), "left"],
    isShare
      ? ["Members", (it) => count(it.members)]
      : ["Member", (it) => (it.memberId === null ? NONE : name(it.memberId)), "left"],
    [isShare ? "Start offset" : "Committed offset", (it) => count(it.committed)],
    ["End offset", (it) => count(it.end)],
    ...lagColumns(partitions.rows),
    ["Next record", (it) => [nextRecord(it), " ", skipButton(group.id, it)], "left"],
  ], partitions.rows);
  pager("offsets", partitions, partitions.total === 0 ? "No offsets and no assignment." : "");
}

/** @type {(transactions: Page & {problems: string[]}) => void} */
export function drawTransactions(transactions) {
  const open = ({ ageMs, timeoutMs }) =>
    span(ageMs > timeoutMs ? "bad" : "", ageMs === null ? NONE : age(ageMs / 1000));
  table("transactions", [
    ["Transactional ID", (it) => name(it.id), "left"],
    ["State", (it) => it.state, "left"],
    ["Partitions", (it) => some(it.partitions, it.partitionCount), "left"],
    ["Coordinator", (it) => chip(it.coordinator), "left"],
    ["Producer ID", (it) => String(it.producerId)],
    ["Open for", open],
    ["Timeout", (it) => age(it.timeoutMs / 1000)],
  ], transactions.rows);
  const text = transactions.total === 0 ? "No transaction is open." : "";
  pager("transactions", transactions, transactions.problems.join(" ") || text);
}

/** @type {(reassignments: Page) => void} */
export function drawReassignments(reassignments) {
  const progress = ({ node, isInSync, bytes: copied }, size) => {
    const share = isInSync ? 1 : Math.min(size ? (copied ?? 0) / size : 0, 1);
    const text = isInSync ? "in sync" : `${bytes(copied)} of ${bytes(size)}`;
    return html("div", {}, chip(node), " ", bar("meter", "", [[colour(node), share]]), text);
  };
  const copies = (row) =>
    row.copies.length === 0
      ? "Waiting to remove replicas"
      : row.copies.map((copy) => progress(copy, row.sizeBytes));
  table("reassignments", [
    ["Topic", (it) => link("topic", it.topic), "left"],
    ["Partition", (it) => String(it.partition), "left"],
    ["From", (it) => it.from.map((node) => chip(node)), "left"],
    ["To", (it) => it.to.map((node) => chip(node)), "left"],
    ["Copied", copies, "left"],
    ["", (it) => changeButton("Cancel", "cancel-reassignments", { only: [it.topic, it.partition] })],
  ], reassignments.rows);
  const text = reassignments.total === 0 ? "No partition is being reassigned." : "";
  pager("reassignments", reassignments, text);
}

/** @type {(acls: Page & {hasAuthorizer: boolean}) => void} */
export function drawAcls(acls) {
  table("acls", [
    ["Principal", (it) => name(it.principal), "left"],
    ["Permission", (it) => (it.permission === "Deny" ? html("b", {}, "Deny") : "Allow"), "left"],
    ["Operation", (it) => it.operation, "left"],
    ["Resource type", (it) => it.type, "left"],
    ["Name", (it) => name(it.name), "left"],
    ["Pattern", (it) => it.pattern, "left"],
    ["Host", (it) => name(it.host), "left"],
    ["", removeAclButton],
  ], acls.rows);
  const text = acls.total === 0 ? "No ACLs." : "";
  const off = "This node enforces no ACLs. To use them, set authorizer.class.name and restart it.";
  pager("acls", acls, acls.hasAuthorizer ? text : off);
}

/** @type {(subscriptions: Page) => void} */
export function drawSubscriptions(subscriptions) {
  table("subscriptions", [
    ["Name", (it) => name(it.name), "left"],
    ["Metrics", (it) => visible(it.metrics || NONE), "wrap"],
    ["Clients", (it) => visible(it.match || "All"), "wrap"],
    ["Interval, ms", (it) => count(it.intervalMs)],
  ], subscriptions.rows);
  const none = "No subscriptions. Create one with: millrace configs client-metrics alter";
  const where = "A client's values are at /metrics of the node that it pushes them to.";
  pager("subscriptions", subscriptions, subscriptions.total === 0 ? none : where);
}
