// Line charts of the last minutes, and the small trend lines in tables.

import { html, show, span, svg } from "./dom.js";

/** @typedef {{timeMs: number} & Record<string, number | null>} Point */
/** @typedef {(values: number[]) => {ticks: number[], share: (value: number) => number}} Scale */

const CHART = { width: 492, height: 170, left: 64, top: 8, bottom: 24 };

/**
 * A path through `points`, with a gap at each one whose y is null.
 * @type {(points: [number, number | null][]) => string}
 */
function line(points) {
  const step = ([x, y], at) => {
    if (y === null) return "";
    const place = `${x.toFixed(1)} ${y.toFixed(1)}`;
    return at > 0 && points[at - 1][1] !== null ? `L${place}` : `M${place}h0`;
  };
  return points.map(step).join("");
}

/**
 * Round ticks from 0, at most five of them above it.
 * @type {Scale}
 */
export function linearScale(values) {
  const most = Math.max(...values, 10);
  const power = 10 ** Math.floor(Math.log10(most / 5));
  const step = [1, 2, 5, 10].map((it) => it * power).find((it) => most / it <= 5);
  const ticks = Array.from({ length: Math.ceil(most / step) + 1 }, (_, at) => at * step);
  return { ticks, share: (value) => value / ticks.at(-1) };
}

/**
 * Powers of ten around the values, at least two of them apart.
 * @type {Scale}
 */
export function logScale(values) {
  const powers = values.length > 0 ? values.map(Math.log10) : [-3.5];
  const low = Math.floor(Math.min(...powers));
  const high = Math.max(Math.ceil(Math.max(...powers)), low + 2);
  const ticks = Array.from({ length: high - low + 1 }, (_, at) => 10 ** (low + at));
  return { ticks, share: (value) => (Math.log10(value) - low) / (high - low) };
}

/**
 * A series is its label, its field in a point, and its class.
 * @type {(id: string, title: string, points: Point[], series: string[][], scaleOf: Scale,
 *   format: (value: number | null) => string) => void}
 */
export function chart(id, title, points, series, scaleOf, format) {
  const { width, height, left, top, bottom } = CHART;
  const endMs = points.at(-1)?.timeMs ?? 0;
  const known = (endMs - (points[0]?.timeMs ?? 0)) / 1000;
  const [seconds, step] = [[60, 15], [120, 30]].find(([it]) => known <= it * 1.5) ?? [300, 60];
  const shown = points.filter((point) => endMs - point.timeMs <= seconds * 1000);
  const values = series.flatMap(([, field]) => shown.map((point) => point[field]));
  const scale = scaleOf(values.filter((value) => value > 0));
  const x = (ago) => width - (ago / seconds) * (width - left);
  const y = (value) => height - bottom - scale.share(value) * (height - bottom - top);
  const grid = scale.ticks.map((tick) => [
    svg("line", { class: "grid", x1: left, x2: width, y1: y(tick), y2: y(tick) }),
    svg("text", { x: left - 8, y: y(tick) + 4, "text-anchor": "end" }, format(tick)),
  ]);
  const times = Array.from({ length: seconds / step + 1 }, (_, at) => {
    const text = at === 0 ? "now" : step < 60 ? `−${at * step} s` : `−${at} min`;
    const anchor = at === 0 ? "end" : "middle";
    return svg("text", { x: x(at * step), y: height - 4, "text-anchor": anchor }, text);
  });
  const lines = series.map(([, field, style]) => {
    const places = shown.map((point) => [
      x((endMs - point.timeMs) / 1000),
      (point[field] ?? null) === null ? null : y(point[field]),
    ]);
    const isFilled = scaleOf === linearScale && !style.includes("thin") && places.length > 0;
    const outline = places.map(([across, up]) => [across, up ?? y(0)]);
    const area = isFilled ? `${line(outline)}V${y(0)}H${places[0][0]}Z` : "";
    const path = (pathStyle, d) => svg("path", { class: pathStyle, d });
    return svg("g", { class: style }, path("area", area), path("line", line(places)));
  });
  const key = series.map(([label, field, style]) =>
    span(style, html("b", {}, label), format(points.at(-1)?.[field] ?? null)));
  const attributes = { viewBox: `0 0 ${width} ${height}`, role: "img", "aria-label": title };
  const caption = html("figcaption", {}, html("h3", {}, title), html("p", { class: "key" }, key));
  show(id, caption, svg("svg", attributes, grid, times, lines.reverse()));
}

/** @type {(values: (number | null)[]) => SVGElement} */
export function trend(values) {
  const most = Math.max(...values, 1);
  const step = 96 / Math.max(values.length - 1, 1);
  const places = values.map((value, at) => [step * at, value === null ? null : 17 - (16 * value) / most]);
  const known = values.filter((value) => value !== null);
  const isGrowing = known.at(-1) > known[0] && known.every((it, at) => it >= (known[at - 1] ?? 0));
  const attributes = { class: `trend ${isGrowing ? "growing" : "c0"}`, viewBox: "0 0 96 18" };
  return svg("svg", attributes, svg("path", { class: "line", d: line(places) }));
}
