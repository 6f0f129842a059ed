// Chooses the view that the URL names, and polls this node for it.
/* global document, window */

import { drawQuotas, drawUsers } from "./access.js";
import { drawActivity, loadActivity, openActivity } from "./activity.js";
import { address, href, remember } from "./address.js";
import { Refusal, load } from "./api.js";
import { visible } from "./contents.js";
import { drawAcls, drawGroup, drawReassignments } from "./details.js";
import { drawSettings, drawSubscriptions, drawTransactions } from "./details.js";
import { byId, html, note, show, span } from "./dom.js";
import { drawSilence } from "./health.js";
import { drawGroups, drawPartitions, drawTopics } from "./lists.js";
import { drawOverview, loadOverview } from "./overview.js";
import { pageOf, turnBy, turnTo } from "./parts.js";
import { closeRecords, openRecords } from "./records.js";
import { drawSchema, drawSubjects } from "./schemas.js";
import { drawShards } from "./shards.js";
import { drawTopicButtons } from "./topic-changes.js";

const POLL_MS = 1000;
/** The title of a hidden tab still states the health. */
const TITLE_POLL_MS = 10000;
const TOPIC_VIEWS = {
  partitions: "Partitions",
  groups: "Groups",
  records: "Records",
  settings: "Settings",
};
/** The tab that is marked for a view that has none. */
const PARENTS = { group: "groups", schema: "schemas" };

/** @type {(id: string, name?: string) => Promise<any>} */
const loadPage = (id, name = "") => load(id, { name, page: pageOf(id) });

/** @type {(id: string) => Promise<any>} */
const loadFiltered = (id) => loadPage(id, address().filter ?? "");

/**
 * How each view is loaded and drawn. The overview comes with the header, and the records load
 * themselves. A view also has a `data-view` element, and most have a `data-tab` link.
 * @type {Record<string, [(name: string) => Promise<any>, (loaded: any) => void]>}
 */
const VIEWS = {
  overview: [async () => null, () => {}],
  topics: [() => loadFiltered("topics"), drawTopics],
  groups: [
    (topic) => load("groups", { name: address().filter ?? "", topic, page: pageOf("groups") }),
    drawGroups,
  ],
  partitions: [(name) => loadPage("partitions", name), drawPartitions],
  records: [async () => null, () => {}],
  settings: [(name) => load("settings", { name }), drawSettings],
  group: [
    (name) => load("group", { name, page: pageOf("offsets"), memberPage: pageOf("members") }),
    drawGroup,
  ],
  shards: [async (chosen) => ({ ...(await load("shards")), chosen }), drawShards],
  transactions: [() => loadPage("transactions"), drawTransactions],
  schemas: [() => loadFiltered("schemas"), drawSubjects],
  schema: [(name) => load("schema", { name, version: route().version }), drawSchema],
  reassignments: [() => loadPage("reassignments"), drawReassignments],
  acls: [() => loadFiltered("acls"), drawAcls],
  users: [() => loadFiltered("users"), drawUsers],
  quotas: [() => loadFiltered("quotas"), drawQuotas],
  activity: [loadActivity, drawActivity],
  subscriptions: [() => loadPage("subscriptions"), drawSubscriptions],
};

/**
 * The view that the URL's fragment names, and its topic, group, subject or shard.
 * @returns {{view: string, name: string, version?: string}}
 */
function route() {
  const { view, topic, group, subject, version = "", shard = "" } = address();
  if (topic) return { view: Object.hasOwn(TOPIC_VIEWS, view) ? view : "partitions", name: topic };
  if (group !== undefined) return { view: "group", name: group };
  if (subject) return { view: "schema", name: subject, version };
  const hasTab = [...byId("tabs").children].some((it) => it.dataset.tab === view);
  const first = document.body.classList.contains("restricted") ? "topics" : "overview";
  return { view: view && hasTab ? view : first, name: view === "shards" ? shard : "" };
}

/**
 * Returns a function that loads and draws now, and again every second while the page is visible.
 * It repeats after `hiddenMs` in a hidden page, if that is given.
 * @type {(fetchIt: () => Promise<any>, draw: (loaded: any) => void,
 *   fail: (error: Error) => void, hiddenMs?: number) => () => Promise<void>}
 */
function poller(fetchIt, draw, fail, hiddenMs) {
  let round = 0;
  let timer;
  return async function refresh() {
    clearTimeout(timer);
    const own = ++round;
    const next = await fetchIt().then((it) => () => draw(it), (error) => () => fail(error));
    // A newer refresh has begun meanwhile.
    if (own !== round) return;
    const pauseMs = document.hidden ? hiddenMs : POLL_MS;
    if (pauseMs) timer = setTimeout(refresh, pauseMs);
    next();
  };
}

const refreshHeader = poller(
  loadOverview,
  (loaded) => {
    document.body.classList.remove("stale");
    const { view } = route();
    drawOverview(...loaded);
    // The first tab depends on the user's permissions.
    if (route().view !== view) navigate();
  },
  (error) => {
    document.body.classList.add("stale");
    drawSilence(error);
  },
  TITLE_POLL_MS,
);

// It has a poller of its own, because it may wait for a node that is down.
const refreshView = poller(
  () => VIEWS[route().view][0](route().name),
  (loaded) => {
    document.body.classList.remove("refused");
    note("refusal", null);
    VIEWS[route().view][1](loaded);
  },
  (error) => {
    document.body.classList.toggle("refused", error instanceof Refusal);
    note("refusal", error instanceof Refusal ? error.message : `No response: ${error.message}`);
  },
);

/** @type {(view: string, name: string) => void} */
function drawSubject(view, name) {
  const isTopic = Boolean(address().topic);
  const kind = isTopic ? "Topic " : { group: "Group ", schema: "Subject " }[view];
  byId("subject").hidden = !kind;
  show("subject-name", span("", kind ?? ""), visible(name));
  const tab = ([id, label]) => {
    const current = id === view && { "aria-current": "page" };
    return html("a", { href: href({ topic: name, view: id }), ...current }, label);
  };
  show("subject-tabs", isTopic ? Object.entries(TOPIC_VIEWS).map(tab) : null);
  if (isTopic) drawTopicButtons(name);
  show("groups-title", isTopic ? "Its groups" : "Groups");
  const own = isTopic ? "topics" : (PARENTS[view] ?? view);
  for (const it of byId("tabs").children) it.ariaCurrent = it.dataset.tab === own ? "page" : null;
}

function navigate() {
  const { view, name } = route();
  for (const it of document.querySelectorAll("[data-view]")) it.hidden = it.dataset.view !== view;
  for (const it of filters) it.value = address()[it.dataset.address] ?? "";
  // These show one topic or group, and must not be taken for those of the next.
  for (const id of ["partitions", "groups", "members", "offsets"]) {
    show(id);
    show(`${id}-pages`);
  }
  ["settings", "group-claim", "group-changes", "schema"].forEach((id) => show(id));
  note("group-stall", null);
  document.body.classList.remove("refused");
  note("refusal", null);
  drawSubject(view, name);
  if (view === "records") openRecords(name);
  else closeRecords();
  openActivity();
  window.scrollTo(0, 0);
  refreshView();
}

/** Each has its value in the field of the address that it names, and filters its view's table. */
const filters = document.querySelectorAll("[data-view] [data-address]");
for (const it of filters) {
  it.addEventListener("input", () => {
    remember({ [it.dataset.address]: it.value || null });
    turnTo(route().view, 0);
    refreshView();
  });
}
document.addEventListener("click", ({ target: { dataset } }) => {
  if (!dataset?.table) return;
  turnBy(dataset.table, Number(dataset.step));
  refreshView();
});
window.addEventListener("hashchange", navigate);
document.addEventListener("visibilitychange", () => [refreshHeader, refreshView].map((it) => it()));
// The tables need the colours of the nodes.
refreshHeader().then(navigate);
