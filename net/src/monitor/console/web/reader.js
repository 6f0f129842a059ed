// Reads the records of a topic with a series of short requests. All positions are kept here.

import { href } from "./address.js";
import { Refusal, load, pause, request } from "./api.js";

/**
 * @typedef {import("./contents.js").Field} Field
 * @typedef {{partition: number, offset: number, timeMs: number, key: Field | null,
 *   value: Field | null, headers: [Field, Field | null][], headerCount: number}} KafkaRecord
 * @typedef {{partition: number, from: number, to: number, firstTimeMs?: number | null,
 *   lastTimeMs?: number | null}} Range
 *   `to` is not in the range. The times are of the first and last record read, a match or not.
 * @typedef {{range: Range, span: number, timeMs: number, waiting: KafkaRecord[]}} Cursor
 *   A partition that has been read as far as `timeMs`. Backwards, it is read `span` offsets at a
 *   time. The `waiting` records are not shown yet, and are in the order of the list.
 * @typedef {{partition: number, offset: number, start: number, next?: number}} Gap
 *   The `offset` that was asked for has no record. The partition begins at `start`.
 * @typedef {{name: string, uncommitted: boolean, partition: string, key?: string, text?: string,
 *   from: string, offset: number, timeMs: number | ""}} Query
 */

/** About this many records are read at a time. */
const PAGE = 50;
const ROWS_MAX = 500;
const RANGES_PER_REQUEST = 64;
/** One step of a merge covers at most this many partitions. */
const PARTITIONS_PER_STEP = 200;
const ATTEMPTS = 6;
const RETRY_MS = 500;
const FOLLOW_MS = 1000;
/** Following reads at least this many new offsets of a partition: a record and its marker. */
const FOLLOW_SHARE_MIN = 2;

/** @type {(ranges: Range[]) => number} */
const size = (ranges) => ranges.reduce((sum, it) => sum + it.to - it.from, 0);

/**
 * The most offsets to read of each range, so that together they fill the page. What a short range
 * does not need goes to the longer ones.
 * @type {(ranges: Range[]) => number}
 */
function shareOfPage(ranges) {
  const sizes = ranges.map((it) => it.to - it.from).sort((a, b) => a - b);
  let left = ROWS_MAX;
  for (const [at, offsets] of sizes.entries()) {
    const share = Math.floor(left / (sizes.length - at));
    if (offsets > share) return Math.max(share, FOLLOW_SHARE_MIN);
    left -= offsets;
  }
  return Infinity;
}

/**
 * Like `load`, but tries again after a 503, a timeout or a network error.
 * @type {typeof load}
 */
async function loadWithRetries(path, parameters, signal) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await load(path, parameters, signal);
    } catch (error) {
      const isFinal = error instanceof Refusal && error.status !== 503;
      if (isFinal || signal?.aborted || attempt === ATTEMPTS) throw error;
    }
    await pause(RETRY_MS, signal);
  }
}

/**
 * Orders records by time, but keeps the order of each partition, whose timestamps can go back.
 * @type {(records: KafkaRecord[]) => KafkaRecord[]}
 */
function merged(records) {
  const latest = new Map();
  const keyed = records.toSorted((a, b) => a.offset - b.offset).map((record) => {
    latest.set(record.partition, Math.max(latest.get(record.partition) ?? -1, record.timeMs));
    return { record, time: latest.get(record.partition) };
  });
  return keyed.sort((a, b) => a.time - b.time).map((it) => it.record);
}

/**
 * The cursor whose waiting record comes next, and those that may have an unread record before it.
 * Many records share a millisecond, so offsets decide between those.
 * @type {(cursors: Cursor[], direction: number) => {next?: Cursor, unread: Cursor[]}}
 */
function compare(cursors, direction) {
  const time = ({ waiting, timeMs }) => waiting[0]?.timeMs ?? timeMs;
  const offset = ({ waiting, range }) =>
    waiting[0]?.offset ?? (direction > 0 ? range.from : range.to - 1);
  const order = (a, b) =>
    time(a) - time(b) || offset(a) - offset(b) || a.range.partition - b.range.partition;
  const open = cursors.filter((it) => it.waiting.length > 0 || it.range.from < it.range.to);
  const at = open.sort((a, b) => direction * order(a, b)).findIndex((it) => it.waiting.length > 0);
  return { next: open[at], unread: at < 0 ? open : open.slice(0, at) };
}

export class Reader {
  #query;
  #onChange;
  /** @type {Range[] | null} What is left to read. */
  #ranges = null;
  #total = 0;
  /** @type {{from: number, to: number} | null} All offsets, if the query starts after them. */
  #valid = null;
  /** @type {Cursor[] | null} */
  #cursors = null;
  /** @type {Gap[]} */
  #gaps = [];
  #isPageComplete = false;
  /** @type {KafkaRecord[]} */
  #rows = [];
  /** @type {{records: KafkaRecord[], offsets: number}} The results of a step that may be redone. */
  #step = { records: [], offsets: 0 };
  /** @type {Map<number, number>} The offset of each partition at which following goes on. */
  #positions = new Map();
  /** The partitions that the topic had when following began. Later ones are read from the start. */
  #firstPartitions = Infinity;
  #hasBegun = false;
  #found = 0;
  #bytes = 0;
  #held = 0;
  #missed = 0;
  /** @type {Map<number, string>} */
  #problems = new Map();
  /** @type {Set<string>} */
  #skipped = new Set();

  /**
   * @param {Query} query
   * @param {() => void} onChange
   */
  constructor(query, onChange) {
    this.#query = query;
    this.#onChange = onChange;
  }

  /** What there is to show. */
  get state() {
    const left = size(this.#ranges ?? []);
    const waiting = this.#cursors?.flatMap((it) => it.waiting) ?? [];
    // A search can take long, so it shows matches before their place in the list is certain.
    const matches = this.#isSearch ? [...waiting, ...this.#step.records] : [];
    const early = this.#isPageComplete ? [] : merged(matches);
    if (this.#direction < 0) early.reverse();
    return {
      isSearch: this.#isSearch,
      isLive: this.#query.from === "live",
      hasBegun: this.#hasBegun,
      hasUncommitted: this.#query.uncommitted,
      hasMore: this.#ranges === null || left > 0 || waiting.length > 0,
      valid: this.#valid,
      gaps: this.#gaps,
      rows: [...this.#rows, ...early.slice(0, PAGE)],
      found: this.#found + matches.length,
      read: this.#total - left + this.#step.offsets,
      total: this.#total,
      bytes: this.#bytes,
      held: this.#held,
      missed: this.#missed,
      problems: [...this.#problems],
      skipped: [...this.#skipped],
    };
  }

  /** 1 if the list goes towards newer records, and -1 if towards older ones. */
  get #direction() {
    return this.#query.from === "newest" ? -1 : 1;
  }

  get #isSearch() {
    return Boolean(this.#query.key || this.#query.text);
  }

  /**
   * Reads the next page, or follows the topic until `signal` is aborted. It can be called again
   * after it has failed or was aborted.
   * @param {AbortSignal} signal
   */
  async next(signal) {
    if (this.#query.from === "live") return this.#follow(signal);
    if (this.#ranges !== null) return this.#merge(signal);
    const { from, offset } = this.#query;
    const whole = await this.#lookUp(signal);
    const start = (it) => Math.min(Math.max(it.from, offset), it.to);
    this.#ranges = whole.map((it) => ({ ...it, from: start(it) }));
    this.#total = size(this.#ranges);
    const filled = whole.filter((it) => it.from < it.to);
    if (this.#total === 0 && filled.length > 0) {
      const join = (a, b) => ({ from: Math.min(a.from, b.from), to: Math.max(a.to, b.to) });
      this.#valid = filled.reduce(join);
    }
    await this.#merge(signal);
    if (from !== "offset") return;
    // Only the plain list of one partition is sure to begin with the record that was asked for.
    const isPlain = whole.length === 1 && !this.#isSearch && this.#problems.size === 0;
    const isFirst = this.#rows[0]?.offset === offset;
    const next = this.#skipped.size === 0 ? this.#rows[0]?.offset : undefined;
    const lacking = whole.filter((it) => it.from > offset || (isPlain && !isFirst));
    this.#gaps = lacking.map((it) => ({ partition: it.partition, offset, start: it.from, next }));
  }

  /**
   * A record with more of its contents; undefined if it has been deleted.
   * @param {KafkaRecord} record
   * @returns {Promise<KafkaRecord | undefined>}
   */
  async detail({ partition, offset }) {
    const { name, uncommitted } = this.#query;
    const ranges = `${partition}:${offset}:${offset + 1}`;
    const parameters = { name, uncommitted, ranges, detail: true };
    const { records, reached } = await loadWithRetries("records", parameters);
    if (reached[0].problem) throw new Error(reached[0].problem);
    return records[0];
  }

  /**
   * All bytes of a record's key or value.
   * @type {(record: KafkaRecord, part: string) => Promise<Blob>}
   */
  async download({ partition, offset }, part) {
    const { name, uncommitted } = this.#query;
    return (await request("download", { name, uncommitted, partition, offset, part })).blob();
  }

  /**
   * The fragment of a URL that opens this record.
   * @type {(record: KafkaRecord) => string}
   */
  link({ partition, offset }) {
    const { name, uncommitted } = this.#query;
    const flag = uncommitted ? "" : null;
    return href({ topic: name, view: "records", partition, offset, uncommitted: flag });
  }

  /** @type {(signal: AbortSignal) => Promise<Range[]>} */
  async #lookUp(signal) {
    const { name, uncommitted, partition, timeMs } = this.#query;
    const parameters = { name, uncommitted, partition, timeMs };
    const found = await loadWithRetries("offsets", parameters, signal);
    this.#problems = new Map(found.problems.map((it) => [it.partition, it.text]));
    this.#held = found.held;
    this.#hasBegun = true;
    return found.ranges;
  }

  /**
   * Reads until there are `wanted` records, and moves the start of each range past what it has
   * read. With `isOnce`, each range has only one turn. Returns the ranges that keep failing.
   * @type {(ranges: Range[], wanted: number, signal: AbortSignal,
   *   take: (records: KafkaRecord[]) => void, isOnce?: boolean) => Promise<Range[]>}
   */
  async #scan(ranges, wanted, signal, take, isOnce = false) {
    const { name, uncommitted, key = "", text = "" } = this.#query;
    const queue = ranges.filter((it) => it.from < it.to);
    const failures = new Map();
    while (queue.length > 0 && wanted > 0) {
      const each = Math.ceil(wanted / queue.length);
      const asked = queue.slice(0, RANGES_PER_REQUEST);
      const named = asked.map((it) => `${it.partition}:${it.from}:${it.to}`).join(",");
      const parameters = { name, uncommitted, key, text, each, ranges: named };
      const answer = await loadWithRetries("records", parameters, signal);
      const { records, reached, skipped, bytes } = answer;
      signal.throwIfAborted();
      queue.splice(0, reached.length).forEach((range, at) => {
        const { from, problem, firstTimeMs, lastTimeMs } = reached[at];
        range.from = from;
        range.firstTimeMs ??= firstTimeMs;
        range.lastTimeMs = lastTimeMs ?? range.lastTimeMs;
        failures.set(range, problem ? (failures.get(range) ?? 0) + 1 : 0);
        if (problem) this.#problems.set(range.partition, problem);
        else this.#problems.delete(range.partition);
        const goesOn = problem ? failures.get(range) < ATTEMPTS : !isOnce;
        if (from < range.to && goesOn) queue.push(range);
      });
      for (const it of skipped.slice(0, ROWS_MAX - this.#skipped.size)) {
        this.#skipped.add(`${it.from} to ${it.to - 1} of partition ${it.partition}`);
      }
      this.#bytes += bytes;
      wanted -= records.length;
      take(records);
      this.#onChange();
      if (reached.every((it) => it.problem)) await pause(RETRY_MS, signal);
    }
    return ranges.filter((it) => failures.get(it) === ATTEMPTS);
  }

  /**
   * Merges a page of the partitions by time. A partition that fails is left out of this page.
   * @param {AbortSignal} signal
   */
  async #merge(signal) {
    const open = this.#ranges.filter((it) => it.from < it.to);
    const span = this.#isSearch ? 1024 : Math.ceil(PAGE / open.length);
    const timeMs = -this.#direction * Number.MAX_VALUE;
    this.#cursors ??= open.map((range) => ({ range, span, timeMs, waiting: [] }));
    this.#rows = this.#rows.slice(-ROWS_MAX);
    this.#isPageComplete = false;
    let cursors = this.#cursors;
    for (const goal = this.#found + PAGE; this.#found < goal; ) {
      const { next, unread } = compare(cursors, this.#direction);
      if (unread.length > 0) {
        const step = this.#direction > 0 ? this.#stepOn : this.#stepBack;
        const failed = await step.call(this, unread.slice(0, PARTITIONS_PER_STEP), signal);
        cursors = cursors.filter((it) => !failed.has(it));
      } else if (next) {
        this.#rows.push(next.waiting.shift());
        this.#found++;
      } else break;
    }
    this.#isPageComplete = true;
  }

  /**
   * Reads some more records after each cursor. Returns the cursors that have failed.
   * @type {(cursors: Cursor[], signal: AbortSignal) => Promise<Set<Cursor>>}
   */
  async #stepOn(cursors, signal) {
    const take = (records) => {
      for (const cursor of cursors) {
        cursor.waiting.push(...records.filter((it) => it.partition === cursor.range.partition));
        cursor.timeMs = cursor.range.lastTimeMs ?? cursor.timeMs;
      }
    };
    const ranges = cursors.map((it) => it.range);
    const failed = await this.#scan(ranges, 2 * Math.max(PAGE, ranges.length), signal, take, true);
    return new Set(cursors.filter((it) => failed.includes(it.range)));
  }

  /**
   * A log can only be read forwards, so this reads the window of offsets before each cursor. The
   * windows grow while they have few records, as in a search or a compacted topic, and shrink if
   * they have too many. Returns the cursors that have failed.
   * @type {(cursors: Cursor[], signal: AbortSignal) => Promise<Set<Cursor>>}
   */
  async #stepBack(cursors, signal) {
    const starts = cursors.map(({ range, span }) => Math.max(range.from, range.to - span));
    const windows = cursors.map((it, at) => ({ ...it.range, from: starts[at] }));
    const [offsets, most] = [size(windows), Math.max(4 * PAGE, 2 * cursors.length)];
    const step = (this.#step = { records: [], offsets: 0 });
    await this.#scan(windows, most, signal, (records) => {
      step.records.push(...records);
      step.offsets = offsets - size(windows);
    });
    this.#step = { records: [], offsets: 0 };
    const failed = new Set();
    cursors.forEach((cursor, at) => {
      const { partition, from, to, firstTimeMs } = windows[at];
      if (step.records.length >= most) cursor.span = Math.ceil(cursor.span / 4);
      else if (from < to) failed.add(cursor);
      else {
        cursor.range.to = starts[at];
        cursor.timeMs = firstTimeMs ?? cursor.timeMs;
        cursor.waiting = step.records.filter((it) => it.partition === partition).reverse();
        if (step.records.length < PAGE / 2) cursor.span *= 2;
      }
    });
    return failed;
  }

  /**
   * Adds the newest records at the top. If they come too fast to be shown, some are left out.
   * @param {AbortSignal} signal
   */
  async #follow(signal) {
    for (; ; await pause(FOLLOW_MS, signal)) {
      const ranges = await this.#lookUp(signal);
      if (this.#firstPartitions === Infinity && this.#query.partition === "") {
        this.#firstPartitions = ranges.length + this.#problems.size;
      }
      for (const range of ranges) {
        const first = range.partition < this.#firstPartitions ? range.to : range.from;
        const position = Math.min(this.#positions.get(range.partition) ?? first, range.to);
        range.from = Math.max(range.from, position);
        this.#missed += range.from - position;
      }
      const most = this.#isSearch ? Infinity : shareOfPage(ranges);
      for (const range of ranges) {
        const from = Math.max(range.from, range.to - most);
        this.#missed += from - range.from;
        this.#positions.set(range.partition, (range.from = from));
      }
      const found = [];
      await this.#scan(ranges, ROWS_MAX, signal, (records) => found.push(...records));
      for (const { partition, from, to } of ranges) {
        const position = this.#problems.has(partition) ? from : to;
        this.#missed += position - from;
        this.#positions.set(partition, position);
      }
      this.#found += found.length;
      this.#rows = [...merged(found).reverse(), ...this.#rows].slice(0, ROWS_MAX);
      this.#onChange();
    }
  }
}
