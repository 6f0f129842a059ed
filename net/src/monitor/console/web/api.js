// Requests to this node.
/* global location */

/** The server closes a connection after 10 s. */
const TIMEOUT_MS = 10000;

/** The node has answered with an error, whose text is the message. */
export class Refusal extends Error {
  /**
   * @param {string} message
   * @param {number} status
   */
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

/**
 * The successful response of `console/PATH`.
 * @param {string} path
 * @param {Record<string, string | number | boolean>} [parameters]
 * @param {AbortSignal} [signal]
 * @returns {Promise<Response>}
 */
export async function request(path, parameters = {}, signal = undefined) {
  // The node does not take "+" for a space, so URLSearchParams will not do.
  const pairs = Object.entries(parameters).map(([key, it]) => `${key}=${encodeURIComponent(it)}`);
  // The page's own URL may have a user and a password in it, which fetch refuses.
  const url = new URL(`console/${path}?${pairs.join("&")}`, location.origin + location.pathname);
  const response = await fetch(url, {
    signal: AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(signal ? [signal] : [])]),
    headers: { "X-Requested-With": "console" },
  });
  if (!response.ok) throw new Refusal((await response.text()).trim(), response.status);
  return response;
}

/** @type {(...all: Parameters<typeof request>) => Promise<any>} The JSON of such a response. */
export const load = async (...all) => (await request(...all)).json();

/**
 * Waits, and then fails if `signal` has been aborted.
 * @type {(ms: number, signal?: AbortSignal) => Promise<void>}
 */
export async function pause(ms, signal) {
  await new Promise((resolve) => setTimeout(resolve, ms));
  signal?.throwIfAborted();
}
