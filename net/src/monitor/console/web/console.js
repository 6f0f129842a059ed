// Chooses the view that the URL names, and polls this node for it.
/* global document, location, window */

import { Refusal, load } from "./api.js";
import { drawAcls, drawGroup, drawReassignments } from "./details.js";
import { drawSettings, drawSubscriptions, drawTransactions } from "./details.js";
import { byId, html, note, show, span } from "./dom.js";
import { drawSilence } from "./health.js";
import { drawGroups, drawPartitions, drawTopics } from "./lists.js";
import { drawOverview, loadOverview } from "./overview.js";
import { pageOf, turnTo } from "./parts.js";
import { closeRecords, openRecords } from "./records.js";
import { drawSchema, drawSubjects } from "./schemas.js";
import { drawShards } from "./shards.js";

const POLL_MS = 1000;
/** The title of a hidden tab still states the health. */
const TITLE_POLL_MS = 10000;
const TOPIC_VIEWS = { partitions: "Partitions", records: "Records", settings: "Settings" };
const CLUSTER_VIEWS = ["shards", "transactions", "schemas", "reassignments", "acls", "subscriptions"];

/** @type {(id: string, name?: string) => Promise<any>} */
const loadPage = (id, name = "") => load(id, { name, page: pageOf(id) });

/** @type {(id: string) => Promise<any>} */
const loadFiltered = (id) => loadPage(id, byId(`${id}-filter`).value);

/**
 * How each view is loaded and drawn. The records load themselves.
 * @type {Record<string, [(name: string) => Promise<any>, (loaded: any) => void]>}
 */
const VIEWS = {
  overview: [
    () => Promise.all([loadFiltered("groups"), loadFiltered("topics")]),
    ([groups, topics]) => {
      drawGroups(groups);
      drawTopics(topics);
    },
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
  subscriptions: [() => loadPage("subscriptions"), drawSubscriptions],
};

/**
 * The view that the URL's fragment names, and its topic, group, subject or shard.
 * @returns {{view: string, name: string, version?: string}}
 */
function route() {
  const parameters = new URLSearchParams(location.hash.slice(1));
  const [view, topic, group] = ["view", "topic", "group"].map((key) => parameters.get(key));
  if (topic) return { view: Object.hasOwn(TOPIC_VIEWS, view) ? view : "partitions", name: topic };
  if (group !== null) return { view: "group", name: group };
  const [subject, version] = ["subject", "version"].map((key) => parameters.get(key) ?? "");
  if (subject) return { view: "schema", name: subject, version };
  return { view: CLUSTER_VIEWS.includes(view) ? view : "overview", name: parameters.get("shard") ?? "" };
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
    drawOverview(...loaded);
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
    note("refusal", error instanceof Refusal ? error.message : `No answer: ${error.message}`);
  },
);

/** @type {(view: string, name: string) => void} */
function drawSubject(view, name) {
  const isTopic = Object.hasOwn(TOPIC_VIEWS, view);
  const kind = isTopic ? "Topic " : { group: "Group ", schema: "Subject " }[view];
  byId("subject").hidden = !kind;
  show("subject-name", span("", kind ?? ""), name);
  const tab = ([id, label]) => {
    const href = `#topic=${encodeURIComponent(name)}&view=${id}`;
    return html("a", { href, ...(id === view && { "aria-current": "page" }) }, label);
  };
  show("subject-tabs", isTopic ? Object.entries(TOPIC_VIEWS).map(tab) : null);
}

function navigate() {
  const { view, name } = route();
  for (const it of document.querySelectorAll("[data-view]")) it.hidden = it.dataset.view !== view;
  for (const it of byId("tabs").children) it.ariaCurrent = it.dataset.tab === view ? "page" : null;
  // These show one topic or group, and must not be taken for those of the next.
  for (const id of ["partitions", "members", "offsets"]) {
    turnTo(id, 0);
    show(id);
    show(`${id}-pages`);
  }
  ["settings", "group-claim", "schema"].forEach((id) => show(id));
  note("group-stall", null);
  document.body.classList.remove("refused");
  note("refusal", null);
  drawSubject(view, name);
  if (view === "records") openRecords(name, new URLSearchParams(location.hash.slice(1)));
  else closeRecords();
  window.scrollTo(0, 0);
  refreshView();
}

for (const id of ["groups", "topics", "acls", "schemas"]) {
  byId(`${id}-filter`).addEventListener("input", () => {
    turnTo(id, 0);
    refreshView();
  });
}
document.addEventListener("click", ({ target: { dataset } }) => {
  if (!dataset?.table) return;
  turnTo(dataset.table, pageOf(dataset.table) + Number(dataset.step));
  refreshView();
});
window.addEventListener("hashchange", navigate);
document.addEventListener("visibilitychange", () => [refreshHeader, refreshView].map((it) => it()));
// The tables need the colours of the nodes.
refreshHeader().then(navigate);
