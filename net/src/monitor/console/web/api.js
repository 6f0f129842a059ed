// Requests to this node.
/* global location */

/** The server closes a connection after 10 s, or that of a change after 60 s. */
const TIMEOUT_MS = 10000;
const POST_TIMEOUT_MS = 60000;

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
 * The `Authorization` header, which exists only here, and what to wait for if the node wants one.
 * @type {{authorization: string | null, signIn: () => Promise<void>}}
 */
export const login = { authorization: null, signIn: () => new Promise(() => {}) };

/**
 * One request for `console/PATH`. Fails with a Refusal if the node answers with an error.
 * @type {(path: string, options: RequestInit, authorization?: string | null) => Promise<Response>}
 */
export async function send(path, options, authorization = login.authorization) {
  // The page's own URL may have a user and a password in it, which fetch refuses.
  const url = new URL(`console/${path}`, location.origin + location.pathname);
  const headers = { ...options.headers, "X-Requested-With": "console" };
  if (authorization) headers.Authorization = authorization;
  const response = await fetch(url, { ...options, headers });
  // Each further attempt with a password that has been changed would be a failed login.
  if (response.status === 401 && authorization === login.authorization) login.authorization = null;
  if (!response.ok) throw new Refusal((await response.text()).trim(), response.status);
  return response;
}

/**
 * The successful response of `console/PATH`. If that needs a login, it waits for the user.
 * @param {string} path
 * @param {Record<string, string | number | boolean>} [parameters]
 * @param {AbortSignal} [signal]
 * @returns {Promise<Response>}
 */
export async function request(path, parameters = {}, signal = undefined) {
  // The node does not take "+" for a space, so URLSearchParams will not do.
  const pairs = Object.entries(parameters).map(([key, it]) => `${key}=${encodeURIComponent(it)}`);
  for (;;) {
    const signals = [AbortSignal.timeout(TIMEOUT_MS), ...(signal ? [signal] : [])];
    try {
      return await send(`${path}?${pairs.join("&")}`, { signal: AbortSignal.any(signals) });
    } catch (error) {
      if (error.status !== 401) throw error;
      if (!login.authorization) await login.signIn();
    }
  }
}

/**
 * Sends JSON exactly once, and returns the JSON of the response.
 * @type {(path: string, body: object) => Promise<any>}
 */
export async function post(path, body) {
  const headers = { "Content-Type": "application/json" };
  const signal = AbortSignal.timeout(POST_TIMEOUT_MS);
  return (await send(path, { method: "POST", headers, body: JSON.stringify(body), signal })).json();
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
