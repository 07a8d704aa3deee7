// A simple chart of an answer: bars for names, a line for numbers and times.

import { colour, count, el, fill, meter, paper, steps, tip } from "./words.js";

const BARS_MAX = 40;
/** Of a line chart, in pixels: all of it, room for names below, and at its other edges. */
const [HEIGHT, FOOT, EDGE] = [280, 22, 8];

const isTime = (column) => /^(Date|Timestamp|Time)/.test(column.type);

/** Decimals and long whole numbers come as text. */
const number = (cell) => (cell === null || cell === "" ? NaN : Number(cell));

const short = (value) => (Math.abs(value) >= 1e15 ? value.toExponential(3) : count(Number(value.toPrecision(6))));

/** A chart of one numeric column by the first one, or `undefined` where the answer has none. */
export function chart({ columns, rows }) {
  const measures = columns.map((column, at) => ({ ...column, at })).filter((column) => column.numeric);
  if (!measures.length || rows.length < 2) return undefined;
  const by = columns[0];
  const choices = measures.length > 1 ? measures.filter((measure) => measure.at > 0) : measures;
  const isLine = rows.length > 8 && (isTime(by) || (by.numeric && choices[0].at > 0));
  const place = el("div");
  const draw = (at) => place.replaceChildren(isLine ? line(rows, by, at) : bars(rows, choices[0].at > 0, at));
  const select = el("select", { "aria-label": "Column of the chart", onchange: () => draw(Number(select.value)) },
    choices.map((measure) => el("option", { value: measure.at }, measure.name)));
  draw(choices[0].at);
  return el("figure", {}, choices.length > 1 && select, place);
}

function bars(rows, isNamed, at) {
  const values = rows.slice(0, BARS_MAX).map((row) => number(row[at]));
  const top = Math.max(...values.filter(Number.isFinite).map(Math.abs), Number.MIN_VALUE);
  const made = values.map((value, row) => {
    const bar = meter(0);
    fill(bar, Number.isFinite(value) ? Math.abs(value) / top : 0);
    bar.classList.toggle("minus", value < 0);
    const name = isNamed ? rows[row][0] : row + 1;
    return el("li", {}, el("span", { class: "cut" }, name === null ? "NULL" : String(name)), bar, el("span", { class: "number" }, Number.isFinite(value) ? short(value) : "–"));
  });
  const rest = rows.length > BARS_MAX && el("li", { class: "quiet" }, `and ${count(rows.length - BARS_MAX)} more`);
  return el("ol", { class: "bars" }, made, rest);
}

/** Draws itself whenever its size changes, so also when it is first seen. */
function line(rows, by, at) {
  const place = (cell) => (isTime(by) ? Date.parse(/^\d\d:/.test(cell) ? `1970-01-01T${cell}Z` : cell) : number(cell));
  const points = rows.map((row) => ({ x: place(row[0]), y: number(row[at]), name: String(row[0]) }));
  const known = points.filter(({ x, y }) => Number.isFinite(x) && Number.isFinite(y)).sort((a, b) => a.x - b.x);
  if (known.length < 2) return bars(rows, true, at);
  const canvas = el("canvas", { role: "img", "aria-label": "Line chart" });
  canvas.redraw = () => canvas.clientWidth && drawLine(canvas, known);
  new ResizeObserver(canvas.redraw).observe(canvas);
  return canvas;
}

function drawLine(canvas, points) {
  const [context, width] = paper(canvas, HEIGHT);
  context.font = "12px system-ui, sans-serif";
  const ys = points.map((point) => point.y);
  const [low, high] = [Math.min(0, ...ys), Math.max(0, ...ys)];
  const marks = high > low ? steps(low, high, 5) : [low];
  const left = Math.max(...marks.map((mark) => context.measureText(short(mark)).width)) + 10;
  const [first, last] = [points[0], points.at(-1)];
  const x = (value) => left + ((value - first.x) / (last.x - first.x || 1)) * (width - left - EDGE);
  const y = (value) => HEIGHT - FOOT - ((value - low) / (high - low || 1)) * (HEIGHT - FOOT - EDGE);
  for (const mark of marks) {
    context.fillStyle = colour("line");
    context.fillRect(left, Math.round(y(mark)), width - left, 1);
    context.fillStyle = colour("quiet");
    context.fillText(short(mark), left - 10 - context.measureText(short(mark)).width, y(mark) + 4);
  }
  context.fillText(first.name, left, HEIGHT - 2);
  context.fillText(last.name, width - context.measureText(last.name).width, HEIGHT - 2);
  context.strokeStyle = colour("accent");
  [context.lineWidth, context.lineJoin] = [2, "round"];
  context.beginPath();
  for (const point of points) context.lineTo(x(point.x), y(point.y));
  context.stroke();
  canvas.onpointermove = (event) => {
    const off = (point) => Math.abs(x(point.x) - event.offsetX);
    const nearest = points.reduce((best, point) => (off(point) < off(best) ? point : best));
    tip(event, [nearest.name, short(nearest.y)]);
  };
  canvas.onpointerleave = (event) => tip(event);
}
