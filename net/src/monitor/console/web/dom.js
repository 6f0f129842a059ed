// Builds and updates elements. Every string becomes a text node, never markup.
/* global document */

import { escaped } from "./contents.js";

/** @typedef {Node | string | null | Child[]} Child */
/** @typedef {Record<string, string | number>} Attributes */

/** @type {(id: string) => any} */
export const byId = (id) => document.getElementById(id);

/** @type {(element: Element, attributes: Attributes, children: Child[]) => any} */
function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children.flat(Infinity).filter((child) => child !== null));
  return element;
}

/** @type {(tag: string, attributes: Attributes, ...children: Child[]) => HTMLElement} */
export const html = (tag, attributes, ...children) =>
  fill(document.createElement(tag), attributes, children);
/** @type {(tag: string, attributes: Attributes, ...children: Child[]) => SVGElement} */
export const svg = (tag, attributes, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
/** @type {(style: string, ...children: Child[]) => HTMLElement} */
export const span = (style, ...children) => html("span", { class: style }, children);

/**
 * Changes only what differs, so that focus, selection and a click in progress survive a refresh.
 * @type {(parent: Node, children: Node[]) => void}
 */
function patch(parent, children) {
  children.forEach((child, at) => {
    const old = parent.childNodes[at];
    if (!old) parent.append(child);
    else if (old.isEqualNode(child)) return;
    else if (old.hasChildNodes() && old.cloneNode().isEqualNode(child.cloneNode())) {
      patch(old, [...child.childNodes]);
    } else old.replaceWith(child);
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

/** @type {(control: HTMLElement) => string} What a link or a button stands for. */
const purpose = (control) =>
  JSON.stringify([control.getAttribute("href"), control.dataset, control.closest("tr")?.dataset]);

/**
 * If the link or button with the focus has to be replaced, its successor gets the focus.
 * @type {(id: string, ...children: Child[]) => void}
 */
export function show(id, ...children) {
  const focused = document.activeElement;
  const wanted = byId(id).contains(focused) && purpose(focused);
  patch(byId(id), [...html("div", {}, children).childNodes]);
  if (!wanted || focused.isConnected) return;
  const controls = [...byId(id).querySelectorAll(focused.localName)];
  controls.find((it) => purpose(it) === wanted)?.focus({ preventScroll: true });
}

/**
 * Shows `text` in the element `id`, or hides the element if there is none.
 * @type {(id: string, text: string | null) => void}
 */
export function note(id, text) {
  byId(id).hidden = !text;
  show(id, text ? escaped(text, true) : null);
}
