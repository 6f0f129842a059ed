// The one dialog of every change: its form, its preview and its result.
//
// A view calls `defineJob` and shows a `changeButton`. No address opens the dialog or fills it in.
/* global document, window */

import { href } from "./address.js";
import { post } from "./api.js";
import { visible } from "./contents.js";
import { byId, html, span } from "./dom.js";
import { checkIdle, signInForChanges } from "./session.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {Record<string, any>} Form The JSON that a job on the node reads. */

/**
 * A field gives the form a string, or by its `type` a number, a time in ms or a boolean. An empty
 * number or time, and a field that `shownIf` hides, give nothing.
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {"text" | "number" | "datetime-local" | "checkbox" | "password" | "textarea"} [type]
 * @property {[string, string][]} [options] Values and labels, which make it a selection.
 * @property {string | number | boolean} [value] It counts if the given form has none.
 * @property {string} [placeholder]
 * @property {boolean} [required]
 * @property {(values: Form) => boolean} [shownIf]
 */

/**
 * @typedef {object} Job
 * @property {string | ((given: Form) => string)} title
 * @property {(given: Form) => Field[] | Promise<Field[]>} fields
 * @property {(values: Form, given: Form) => Form} [toForm] By default, the values over the given.
 */

const UNKNOWN = "The change may have been applied. Check the state before you try again.";
const OUTCOMES = { done: "Done", refused: "Refused", unknown: "Unknown" };

/** @type {Map<string, Job>} */
const jobs = new Map();
const dialog = byId("change");

/** It counts what the dialog has shown, so that a late response replaces nothing newer. */
let shown = 0;

/** @type {(name: string, job: Job) => void} `name` is the job's name on the node. */
export const defineJob = (name, job) => void jobs.set(name, job);

/**
 * A button that is visible if the console offers changes. It opens the job's fields with what is
 * `given`. If that `isComplete`, or if the job has no definition, it opens the preview at once.
 * @type {(label: string, job: string, given?: Form, isComplete?: boolean) => Child}
 */
export const changeButton = (label, job, given = {}, isComplete = false) =>
  html("button", {
    type: "button",
    "data-job": job,
    "data-form": JSON.stringify(given),
    ...(isComplete && { "data-complete": "" }),
  }, label);

/** @type {(job: string, given: Form, isComplete?: boolean) => Promise<void>} As that button. */
export async function openChange(job, given, isComplete = false) {
  const address = document.URL;
  await signInForChanges();
  if (document.URL !== address) return;
  await (isComplete || !jobs.has(job) ? preview(job, given, null) : edit(job, given));
}

/** @type {(text: string, style?: string) => Child} */
const paragraph = (text, style = "warning") => html("p", { class: style }, visible(text));

/** @type {(id: string, label: string, act: (() => void) | null, isMain?: boolean) => any} */
function button(id, label, act, isMain = false) {
  const it = html("button", { id: `change-${id}`, type: act ? "button" : "submit" }, label);
  it.classList.toggle("primary", isMain);
  // The second click of a double click must not hit the next stage's button.
  it.addEventListener("click", (event) => (event.detail > 1 ? event.preventDefault() : act?.()));
  return it;
}

/**
 * Replaces the dialog's contents. The result says whether the dialog still shows them.
 * @type {(stage: string, title: string, body: Child, buttons?: Child) => () => boolean}
 */
function draw(stage, title, body, buttons = null) {
  const heading = html("h2", { id: "change-title", tabindex: -1 }, visible(title));
  const close = stage === "applying" ? null : button("close", "Close", () => dialog.close());
  dialog.replaceChildren(heading, html("div", {}, body), html("nav", {}, close, buttons));
  dialog.dataset.stage = stage;
  if (!dialog.open) dialog.showModal();
  (dialog.querySelector("#change-form :is(input, select, textarea):enabled") ?? heading).focus();
  const own = ++shown;
  return () => own === shown;
}

/** @type {(field: Field, given: Form) => any} */
function control({ name, type = "text", options, value, placeholder = "", required }, given) {
  const choices = options?.map(([it, label]) => html("option", { value: it }, visible(label)));
  const tag = options ? "select" : type === "textarea" ? type : "input";
  const autocomplete = type === "password" ? "new-password" : "off";
  const it = html(tag, { name, type, placeholder, autocomplete }, choices ?? null);
  it.spellcheck = false;
  if (type === "datetime-local") it.step = "any";
  it.required = Boolean(required);
  const start = given[name] ?? value;
  if (start !== undefined) it[type === "checkbox" ? "checked" : "value"] = start;
  return it;
}

/** @type {(control: any) => string | number | boolean | undefined} */
function valueOf({ type, value, checked }) {
  if (type === "checkbox") return checked;
  if (type !== "number" && type !== "datetime-local") return value;
  if (value === "") return undefined;
  return type === "number" ? Number(value) : new Date(value).getTime();
}

/** @type {(name: string, given: Form) => Promise<void>} */
async function edit(name, given) {
  const job = jobs.get(name);
  const title = typeof job.title === "string" ? job.title : job.title(given);
  const isCurrent = draw("loading", title, null);
  const fields = await Promise.try(job.fields, given).catch((error) => {
    if (isCurrent()) draw("failed", title, paragraph(error.message));
  });
  if (!isCurrent()) return;
  const controls = fields.map((it) => control(it, given));
  const labels = fields.map((it, at) =>
    html("label", { class: it.type ?? "" }, visible(it.label), controls[at]));
  const problem = html("p", { class: "warning", role: "alert", hidden: "" });
  const form = html("form", { id: "change-form" }, labels, problem);
  const values = (all) => Object.fromEntries(all.map((it) => [it.name, valueOf(it)]));
  const update = () => fields.forEach(({ shownIf }, at) => {
    labels[at].hidden = controls[at].disabled = shownIf ? !shownIf(values(controls)) : false;
  });
  const back = () => {
    const submit = button("preview", "Preview", null, true);
    submit.setAttribute("form", form.id);
    draw("form", title, form, submit);
  };
  form.addEventListener("input", update);
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const entered = values(controls.filter((it) => !it.disabled));
    try {
      problem.hidden = true;
      preview(name, job.toForm?.(entered, given) ?? { ...given, ...entered }, back);
    } catch (error) {
      problem.hidden = false;
      problem.textContent = visible(error.message);
    }
  });
  update();
  back();
}

/** @type {(items: any[], heading: string, last: (item: any) => Child) => Child} */
function itemTable(items, heading, last) {
  const value = (text) => (text === null ? span("soft", "none") : visible(text));
  const row = (tag, cells) => html("tr", {}, cells.map((it) => html(tag, {}, it)));
  const rows = items.map((it) =>
    row("td", [visible(it.name), value(it.old), value(it.new), last(it)]));
  const head = html("thead", {}, row("th", ["", "Old", "New", heading]));
  return html("div", { class: "scroll" }, html("table", {}, head, html("tbody", {}, rows)));
}

/** @type {(commands: string[]) => Child} */
function commandBlock(commands) {
  if (commands.length === 0) return null;
  const text = commands.join("\n");
  const { clipboard } = navigator;
  const copy = clipboard ? button("copy", "Copy", () => clipboard.writeText(text)) : null;
  return [html("h4", {}, "Equivalent command ", copy), html("pre", {}, text)];
}

/**
 * The undo of an audit event has the values that the event has left in `after`, by item.
 * @type {(job: string, given: Form, back: (() => void) | null) => Promise<void>}
 */
async function preview(job, given, back) {
  const { after = {}, ...form } = given;
  const isCurrent = draw("loading", "Preparing the preview…", null);
  const backButton = back && button("back", "Back", back);
  const again = () => preview(job, given, back);
  const plan = await post("preview", { job, form }).catch((error) => {
    const buttons = [backButton, button("again", "Try again", again, true)];
    if (isCurrent()) draw("failed", "There is no preview", paragraph(error.message), buttons);
  });
  if (!isCurrent()) return;
  const { title = "Use the command line", items, warnings = [], obstacles } = plan;
  const { state, action, confirmation } = plan;
  const order = { job, form: { ...form, ...plan.pinned }, state, action, confirmation };
  const canApply = items?.length > 0 && obstacles.length === 0;
  const main = button("apply", "Apply", () => apply(title, order, again), true);
  main.disabled = !canApply || Boolean(confirmation);
  const typed = html("input", { id: "change-confirmation", autocomplete: "off" });
  typed.addEventListener("input", () => (main.disabled = typed.value !== visible(confirmation)));
  const newer = (items ?? []).filter((it) => Object.hasOwn(after, it.name) && `${after[it.name]}` !== `${it.old}`);
  const names = newer.slice(0, 5).map((it) => it.name).join(", ") + (newer.length > 5 ? " and more" : "");
  if (names) warnings.unshift(`Changed since this event: ${names}. This undo also removes those later changes.`);
  const effect = ({ note, link }) =>
    [visible(note), link ? [" ", html("a", { href: href(link) }, "Show the record")] : null];
  draw("preview", title, [
    items?.length > 0 ? itemTable(items, "Effect", effect) : null,
    items?.length === 0 ? paragraph("Nothing would change.", "") : null,
    [...warnings, ...obstacles].map((it) => paragraph(it)),
    canApply && !plan.canUndo ? paragraph("The console cannot undo this change.", "soft") : null,
    commandBlock(plan.commands),
    canApply && confirmation
      ? html("label", {}, `Type ${visible(confirmation)} to confirm`, typed)
      : null,
  ], [backButton, items ? main : null]);
}

/**
 * Sends the order, and again for each further step. It never repeats a request.
 * @type {(title: string, order: object, again: () => void) => Promise<void>}
 */
async function apply(title, order, again) {
  let isStopped = false;
  let report = null;
  const progress = html("p", { role: "status" }, "Applying…");
  const stop = button("stop", "Stop", () => (isStopped = stop.disabled = true));
  stop.hidden = true;
  draw("applying", title, progress, stop);
  try {
    do {
      report = await post("apply", { ...order, cursor: report?.cursor });
      progress.textContent = visible(report.summary);
      stop.hidden = false;
      checkIdle(true);
    } while (report.cursor !== null && !isStopped && report.items.every((it) => !it.error));
  } catch (error) {
    // A proxy, or a node that fails, can answer with a status from 500 on after the change.
    const sofar = report && paragraph(report.summary, "");
    if (!(error.status < 500)) {
      const cause = paragraph(`This node gave no result: ${error.message}`, "soft");
      return void draw("result", "The outcome is unknown", [sofar, paragraph(UNKNOWN), cause]);
    }
    const retry = report ? null : button("again", "Preview again", again, true);
    const heading = report ? "Partly done" : "Nothing was changed";
    return void draw("result", heading, [sofar, paragraph(error.message)], retry);
  }
  drawReport(title, report);
}

/** @type {(title: string, report: any) => void} */
function drawReport(title, { items, summary, cursor, undo }) {
  const has = (outcome) => items.some((it) => it.outcome === outcome);
  const isUnfinished = has("refused") || cursor !== null;
  let heading = isUnfinished ? "Partly done" : "Done";
  if (!has("done") && !summary) heading = "Nothing was changed";
  if (has("unknown")) heading = "The outcome is unknown";
  const result = ({ outcome, error }) => {
    if (error) return [span("bad", `${OUTCOMES[outcome]}: `), visible(error)];
    return cursor === null ? span("good", OUTCOMES.done) : "Unfinished";
  };
  const canUndo = undo && (has("done") || has("unknown"));
  draw("result", heading, [
    paragraph(title, "soft"),
    summary ? paragraph(summary, "") : null,
    has("unknown") ? paragraph(UNKNOWN) : null,
    itemTable(items, "Result", result),
  ], canUndo ? button("undo", "Undo", () => preview(undo.job, undo.form, null)) : null);
}

document.addEventListener("click", ({ target }) => {
  const { job, form = "{}", complete } = target.closest?.("button[data-job]")?.dataset ?? {};
  if (job) openChange(job, JSON.parse(form), complete !== undefined);
});
// A link in a preview leads to a view that the dialog would cover.
window.addEventListener("hashchange", () => dialog.querySelector("a") && dialog.close());
dialog.addEventListener("cancel", (event) => {
  if (dialog.dataset.stage === "applying") event.preventDefault();
});
dialog.addEventListener("close", () => {
  // The event comes late if the dialog was closed and opened at once.
  if (dialog.open) return;
  shown++;
  dialog.replaceChildren();
  if (dialog.dataset.stage === "result") dialog.dispatchEvent(new Event("applied"));
  delete dialog.dataset.stage;
});
