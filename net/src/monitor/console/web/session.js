// Signing in and out. Only the page's memory has the password, so a reload forgets it.
/* global document, location, window */

import { login, pause, send } from "./api.js";
import { visible } from "./contents.js";
import { byId, html, note, show } from "./dom.js";

const IDLE_MS = 30 * 60 * 1000;
const RETRY_MS = 1000;
const TIMEOUT_MS = 10000;

const form = byId("sign-in");
let signedIn = Promise.withResolvers();
let activeAt = Date.now();
let changesNeedSignIn = false;

/** Shows the form, and resolves when the user has signed in. */
login.signIn = () => {
  if (form.hidden) {
    form.hidden = false;
    form.elements.user.focus();
  }
  return signedIn.promise;
};

/** @type {() => Promise<void>} Resolves when the user may ask for a change. */
export async function signInForChanges() {
  const hasLostLogin = byId("sign-out") && !login.authorization;
  if (changesNeedSignIn || hasLostLogin) await login.signIn();
}

/**
 * Signs out a user who has been idle, and otherwise notes activity if there `isActivity`.
 * @type {(isActivity: boolean) => void}
 */
export function checkIdle(isActivity) {
  if (login.authorization && Date.now() - activeAt > IDLE_MS) signOut();
  else if (isActivity) activeAt = Date.now();
}

/** The reload also removes what the page has shown. */
function signOut() {
  login.authorization = null;
  location.reload();
}

/**
 * Asks the node who the user is, and shows that.
 * @type {(authorization: string | null) => Promise<string | null>}
 */
async function loadSession(authorization) {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const session = await (await send("session", { signal }, authorization)).json();
  changesNeedSignIn = session.changesNeedSignIn;
  document.body.classList.toggle("changes", session.offersChanges);
  document.body.classList.remove("signed-out");
  const button = (id, label) => [" ", html("button", { id }, label)];
  show(
    "session",
    session.user === null ? null : html("b", {}, visible(session.user)),
    authorization ? button("sign-out", "Sign out") : null,
    changesNeedSignIn ? button("show-sign-in", "Sign in") : null,
  );
  return session.user;
}

async function start() {
  try {
    if (!login.authorization) await loadSession(null);
  } catch (error) {
    if (error.status !== 401) return pause(RETRY_MS).then(start);
    document.body.classList.add("signed-out");
    login.signIn();
  }
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const { user, password } = form.elements;
  const bytes = new TextEncoder().encode(`${user.value}:${password.value}`);
  const authorization = `Basic ${btoa(String.fromCharCode(...bytes))}`;
  password.value = "";
  note("sign-in-problem", null);
  try {
    await loadSession(authorization);
  } catch (error) {
    return note("sign-in-problem", error.message);
  }
  activeAt = Date.now();
  login.authorization = authorization;
  form.hidden = true;
  signedIn.resolve();
  signedIn = Promise.withResolvers();
});
byId("session").addEventListener("click", ({ target: { id } }) => {
  if (id === "sign-out") signOut();
  if (id === "show-sign-in") login.signIn();
});
// The next view asks again if it needs a login.
window.addEventListener("hashchange", () => {
  form.hidden ||= !document.body.classList.contains("signed-out");
});
for (const type of ["pointerdown", "keydown", "wheel"]) {
  window.addEventListener(type, () => checkIdle(true), { capture: true, passive: true });
}
setInterval(() => checkIdle(false), RETRY_MS);
start();
