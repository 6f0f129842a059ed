// Numbers, sizes and times as text.

export const NONE = "–";
/** @type {(number: number | null) => string} */
export const count = (number) =>
  number === null ? NONE : Math.round(number).toLocaleString("en-US");
/** @type {(number: number, noun: string) => string} */
export const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
/** @type {(number: number) => string} */
const rounded = (number) => String(Number(number.toPrecision(3)));

/** @type {(number: number | null) => string} */
export function bytes(number) {
  if (number === null) return NONE;
  const units = ["B", "kB", "MB", "GB", "TB", "PB"];
  let at = 0;
  for (; number >= 999.5 && at < units.length - 1; at++) number /= 1000;
  return `${at === 0 ? Math.round(number) : rounded(number)} ${units[at]}`;
}

/** @type {(number: number | null) => string} */
export const rate = (number) => (number ? `${bytes(number)}/s` : count(number));

/**
 * The text of a sum that lacks `unknown` parts.
 * @type {(text: string, unknown: number) => string}
 */
export const atLeast = (text, unknown) => (unknown > 0 && text !== NONE ? `≥ ${text}` : text);

/** @type {(seconds: number | null) => string} */
export function latency(seconds) {
  if (seconds === null) return NONE;
  if (seconds === 0) return "0";
  if (seconds < 1e-3) return `${rounded(seconds * 1e6)} µs`;
  return seconds < 1 ? `${rounded(seconds * 1e3)} ms` : `${rounded(seconds)} s`;
}

/** @type {(seconds: number | null) => string} */
export function age(seconds) {
  if (seconds === null) return NONE;
  if (seconds < 120) return `${seconds < 10 ? Number(seconds.toFixed(1)) : Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${count(seconds / 86400)} days`;
}

/**
 * A timestamp in the browser's time zone, as a form has it; undefined if it is out of range.
 * @type {(timeMs: number) => string | undefined}
 */
export const localTime = (timeMs) =>
  new Date(timeMs - new Date(timeMs).getTimezoneOffset() * 60000).toJSON()?.slice(0, -1);

/** @type {(timeMs: number) => string} The browser's time zone at that time, such as UTC+05:30. */
export function zone(timeMs) {
  const minutes = -new Date(timeMs).getTimezoneOffset();
  const clock = new Date(Math.abs(minutes) * 60000).toISOString().slice(11, 16);
  return minutes === 0 ? "UTC" : `UTC${minutes > 0 ? "+" : "-"}${clock}`;
}

/**
 * A timestamp with its zone. A producer can send any number, and -1 means none.
 * @type {(timeMs: number) => string}
 */
export function time(timeMs) {
  const local = timeMs >= 0 && localTime(timeMs);
  if (!local) return timeMs === -1 ? NONE : String(timeMs);
  return `${local.replace("T", " ")} ${zone(timeMs)}`;
}
