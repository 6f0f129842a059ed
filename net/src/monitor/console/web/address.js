// The fragment of the page's URL, which holds the view: its tab, subject, filter, pages and search.
// It says only what to show. No dialog may read it, so that a link cannot fill in a change.
/* global history, location */

/** @typedef {Record<string, string | number | null>} Fields One that is null is left out. */

/** @type {() => Record<string, string>} */
export const address = () => Object.fromEntries(new URLSearchParams(location.hash.slice(1)));

/** @type {(fields: Fields) => string} The target of a link to a view. */
export const href = (fields) =>
  `#${new URLSearchParams(Object.entries(fields).filter(([, value]) => value !== null))}`;

/**
 * Changes fields of the address, without loading the view again. Back returns to the address before
 * if `isStep`.
 * @type {(changes: Fields, isStep?: boolean) => void}
 */
export function remember(changes, isStep = false) {
  const next = href({ ...address(), ...changes });
  if (next !== href(address())) history[isStep ? "pushState" : "replaceState"](null, "", next);
}
