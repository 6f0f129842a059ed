// The views of the schema registry: its subjects, and one version of a subject.

import { href } from "./address.js";
import { renderSchema, visible } from "./contents.js";
import { html, show } from "./dom.js";
import { name, pager, table } from "./parts.js";
import { count } from "./units.js";

/** @typedef {import("./dom.js").Child} Child */

/** The most versions that have a link. */
const LINKS_MAX = 30;

/** @type {(subject: string, version: number | string, text: Child, isOpen?: boolean) => Child} */
function versionLink(subject, version, text, isOpen = false) {
  const current = isOpen && { "aria-current": "page" };
  return html("a", { href: href({ subject, version }), ...current }, text);
}

/** @type {(subjects: import("./parts.js").Page) => void} */
export function drawSubjects(subjects) {
  table("schemas", [
    ["Subject", (it) => versionLink(it.name, "latest", name(it.name)), "left"],
    ["Type", (it) => it.type, "left"],
    ["Compatibility", (it) => it.level, "left"],
    ["Versions", (it) => count(it.versions)],
    ["Latest version", (it) => String(it.latest)],
    ["Schema ID", (it) => String(it.id)],
  ], subjects.rows);
  const none = "No subjects. Register one with: millrace schemas register";
  pager("schemas", subjects, subjects.total === 0 ? none : "");
}

/** @type {(schema: Record<string, any>) => void} */
export function drawSchema({ subject, version, versions, id, isDeleted, type, references, text }) {
  const first = Math.max(versions.indexOf(version) - LINKS_MAX / 2, 0);
  const links = versions
    .slice(first, first + LINKS_MAX)
    .map((it) => versionLink(subject, it, `Version ${it}`, it === version));
  const reference = (it) => {
    const target = `${visible(it.subject)}, version ${it.version}`;
    return html("div", {}, `${visible(it.name)}: `, versionLink(it.subject, it.version, target));
  };
  const state = isDeleted ? " It is soft-deleted." : "";
  show(
    "schema",
    html("nav", { class: "pills", "aria-label": "Versions" }, links),
    html("p", { class: "claim" }, `Version ${version} has the ID ${id} and the type ${type}.${state}`),
    references.length > 0 ? [html("h3", {}, "References"), references.map(reference)] : null,
    html("h3", {}, "Schema"),
    html("pre", {}, renderSchema(text, type !== "PROTOBUF")),
  );
}
