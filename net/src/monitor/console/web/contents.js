// Turns the bytes of a key, a value or a header into text, JSON or hex. The result is a string.

/**
 * The full size, and the first bytes. A field with a schema also has its JSON, or a problem.
 * @typedef {{size: number, base64: string, decoded?: Field, schemaId?: number, problem?: string}}
 *   Field
 * @typedef {"auto" | "text" | "json" | "hex"} Format
 */

/** Control characters, and those that are invisible or change the direction of text. */
const HIDDEN = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}\u200b\ufeff]/gu;
/** In a name, also the joiners and selectors that a text needs, and spaces that look like none. */
const HIDDEN_IN_NAME = /[\p{Cc}\p{Cf}\p{Cs}\p{Default_Ignorable_Code_Point}]|[^\P{Z} ]|^ | $/gu;
const BINARY = /[^\P{Cc}\t\n\r]/u;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"?|[{[]\s*[}\]]|[{}[\],:]|[^\s"{}[\],:]+/gs;
const INDENT_MAX = 32;

/** @type {(field: Field) => Uint8Array} */
export const bytesOf = (field) => Uint8Array.from(atob(field.base64), (it) => it.charCodeAt(0));

/**
 * A character that the cut has split is left out. The result is null for invalid UTF-8 if `fatal`.
 * @type {(bytes: Uint8Array, isCut: boolean, fatal: boolean) => string | null}
 */
function decode(bytes, isCut, fatal) {
  try {
    return new TextDecoder("utf-8", { fatal, ignoreBOM: true }).decode(bytes, { stream: isCut });
  } catch {
    return null;
  }
}

/** @type {(character: string) => string} As JSON spells it. */
const escape = (character) =>
  ({ "\n": "\\n", "\t": "\\t", "\r": "\\r" })[character] ??
  character.replace(/./gs, (it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** @type {(text: string, isBlock: boolean) => string} A block keeps its lines and tabs. */
export const escaped = (text, isBlock) =>
  text.replace(HIDDEN, (it) => (isBlock && "\n\t".includes(it) ? it : escape(it)));

/**
 * A name that a client has chosen, with its control, direction and invisible characters spelled
 * out. Every view and dialog shows names through this.
 * @type {(name: string) => string}
 */
export const visible = (name) => name.replace(HIDDEN_IN_NAME, escape);

/**
 * Text that has been cut cannot be parsed, so its start decides.
 * @type {(text: string, isCut: boolean) => boolean}
 */
function isJson(text, isCut) {
  if (isCut) return /^\s*(\{\s*"|\[\s*["{[\d-])/.test(text);
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Changes only white space. Parsing would round large numbers and drop repeated keys.
 * @type {(json: string) => string}
 */
function indented(json) {
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(Math.max(depth, 0), INDENT_MAX))}`;
  const spaced = (token) => {
    if (token === "{" || token === "[") depth += 1;
    if (token === "}" || token === "]") depth -= 1;
    if (["{", "[", ","].includes(token)) return token + newLine();
    if (["}", "]"].includes(token)) return newLine() + token;
    return token === ":" ? ": " : token;
  };
  return (json.match(JSON_TOKEN) ?? []).map(spaced).join("");
}

/** @type {(bytes: Uint8Array, isBlock: boolean) => string} */
function hex(bytes, isBlock) {
  const digits = (some) => Array.from(some, (it) => it.toString(16).padStart(2, "0")).join(" ");
  if (!isBlock) return digits(bytes);
  const printable = (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".");
  const line = (_, row) => {
    const some = bytes.subarray(row * 16, row * 16 + 16);
    const place = (row * 16).toString(16).padStart(4, "0");
    return `${place}  ${digits(some).padEnd(47)}  ${Array.from(some, printable).join("")}`;
  };
  return Array.from({ length: Math.ceil(bytes.length / 16) }, line).join("\n");
}

/**
 * The number that Kafka's IntegerSerializer or LongSerializer would have written as `bytes`. Null
 * unless its first byte is only a sign, which is rare in hashes and floating-point numbers.
 * @type {(bytes: Uint8Array) => number | bigint | null}
 */
function integer(bytes) {
  if (![4, 8].includes(bytes.length) || ![0, 255].includes(bytes[0])) return null;
  const view = new DataView(bytes.buffer);
  return bytes.length === 4 ? view.getInt32(0) : view.getBigInt64(0);
}

/**
 * The text to show, and the format that it has. Only a block has several lines.
 * @type {(field: Field, format: Format, isBlock: boolean) => {text: string, kind: string}}
 */
export function render(field, format, isBlock) {
  if (field.decoded && (format === "auto" || format === "json")) {
    const kind = `decoded with schema ${field.schemaId}`;
    return { text: render(field.decoded, "json", isBlock).text, kind };
  }
  const bytes = bytesOf(field);
  const isCut = bytes.length < field.size;
  const text = format === "hex" ? null : decode(bytes, isCut, format === "auto");
  const end = isCut ? "…" : "";
  if (text === null || (format === "auto" && BINARY.test(text))) {
    const number = format === "auto" && !isCut ? integer(bytes) : null;
    if (number !== null) return { text: String(number), kind: `int${8 * bytes.length}` };
    return { text: hex(bytes, isBlock) + end, kind: "hex" };
  }
  if (format === "text" || !isJson(text, isCut)) {
    return { text: escaped(text, isBlock) + end, kind: format === "json" ? "not JSON" : "text" };
  }
  return { text: escaped(isBlock ? indented(text) : text, isBlock) + end, kind: "JSON" };
}

/** @type {(text: string, isJsonText: boolean) => string} The text of a schema, as a block. */
export const renderSchema = (text, isJsonText) =>
  escaped(isJsonText ? indented(text) : text.replaceAll("\r\n", "\n"), true);
