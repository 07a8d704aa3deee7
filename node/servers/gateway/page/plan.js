// A job's plan as a graph: a box for each stage, and an arrow from each input to its consumer.

import { stageColour } from "./tasks.js";
import { bytes, count, el, fill, keep, meter, plural, say, span } from "./words.js";

/** In pixels: a box's least and greatest width, its height, and the gaps between columns and between rows. */
const [WIDTH_MIN, WIDTH_MAX, HEIGHT, COLUMN_GAP, ROW_GAP] = [176, 230, 80, 36, 12];

/**
 * Gives each stage a column and a row. A stage stands in the column before its nearest consumer,
 * and as level with it as there is room. Inputs come before their consumers in `stages`.
 */
export function arrange(stages) {
  const placed = stages.map((stage, at) => ({ ...stage, at, depth: 0, consumer: undefined }));
  for (const stage of placed.toReversed()) {
    for (const input of stage.inputs.map((input) => placed[input.stage])) {
      if (input.depth <= stage.depth) Object.assign(input, { depth: stage.depth + 1, consumer: stage });
    }
  }
  const columns = Map.groupBy(placed, (stage) => stage.depth);
  const wanted = (stage) => stage.consumer?.row ?? 0;
  for (let depth = 0; depth < columns.size; depth++) {
    let free = 0;
    // Of the inputs of one stage, broadcast ones go last, so that the main flow runs straight.
    const isAside = (stage) => Number(stage.consumer?.inputs.some((input) => input.stage === stage.at && input.broadcast) ?? 0);
    for (const stage of columns.get(depth).sort((a, b) => wanted(a) - wanted(b) || isAside(a) - isAside(b) || a.at - b.at)) {
      Object.assign(stage, { column: columns.size - 1 - depth, row: Math.max(free, wanted(stage)) });
      free = stage.row + 1;
    }
  }
  return placed;
}

/** Draws the stages of `/v1/jobs/ID/plan` into a box that scrolls. */
export function draw(box, stages) {
  if (!box.firstChild) box.append(el("div", {}, svg("svg", { "aria-hidden": true }), el("ol")));
  const [sheet, placed] = [box.firstChild, arrange(stages)];
  const [arrows, list] = sheet.children;
  const [columns, rows] = ["column", "row"].map((key) => Math.max(...placed.map((stage) => stage[key])) + 1);
  const width = Math.max(WIDTH_MIN, Math.min(WIDTH_MAX, Math.floor((box.clientWidth + COLUMN_GAP) / columns) - COLUMN_GAP));
  const corner = (stage) => [stage.column * (width + COLUMN_GAP), stage.row * (HEIGHT + ROW_GAP)];
  setPixels(sheet, { width: columns * (width + COLUMN_GAP) - COLUMN_GAP, height: rows * (HEIGHT + ROW_GAP) - ROW_GAP });
  keep(list, placed, (stage) => stage.at, makeStage, (item, stage) => {
    const [left, top] = corner(stage);
    setPixels(item, { left, top, width, height: HEIGHT });
    updateStage(item, stage);
  });
  const edges = placed.flatMap((to) => to.inputs.map((input, at) => ({ from: placed[input.stage], to, at, isBroadcast: input.broadcast })));
  keep(arrows, edges, ({ to, at }) => `${to.at}.${at}`, () => svg("path"), (path, { from, to, at, isBroadcast }) => {
    const [[x0, y0], [x1, y1]] = [corner(from), corner(to)];
    const order = to.inputs.map((input, at) => ({ at, row: placed[input.stage].row })).sort((a, b) => a.row - b.row);
    const entry = (HEIGHT * (order.findIndex((input) => input.at === at) + 1)) / (order.length + 1);
    path.setAttribute("d", arrow(x0 + width, y0, x1, y1 + entry, to.column - from.column > 1));
    path.classList.toggle("broadcast", isBroadcast);
  });
}

/** From the right of a box whose top is at `top`. An arrow that passes a column runs in the gap below that box's row. */
function arrow(x0, top, x1, y1, passes) {
  const curve = (xa, ya, xb, yb) => `C${(xa + xb) / 2},${ya} ${(xa + xb) / 2},${yb} ${xb},${yb}`;
  const [y0, gap, turn] = [top + HEIGHT / 2, top + HEIGHT + ROW_GAP / 2, x1 - COLUMN_GAP];
  const line = passes ? `${curve(x0, y0, x0 + COLUMN_GAP, gap)}H${turn}${curve(turn, gap, x1 - 6, y1)}` : curve(x0, y0, x1 - 6, y1);
  return `M${x0},${y0}${line}H${x1}m-4,-3l4,3m-4,3l4,-3`;
}

function svg(tag, attributes = {}) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  return made;
}

function setPixels(element, sizes) {
  for (const [name, pixels] of Object.entries(sizes)) element.style[name] = `${pixels}px`;
}

function makeStage(stage) {
  const line = (...children) => el("div", {}, ...children);
  return el("li", {},
    line(el("i", { class: `chip ${stageColour(stage.at)}` }), el("b", { class: "cut" })),
    line(el("span", { class: "cut most" }), el("span")),
    line(meter(0), el("span", { class: "quiet" })));
}

function updateStage(item, stage) {
  const [[, title], [rows, time], [bar, tasks]] = [...item.children].map((line) => line.children);
  const hasBegun = stage.elapsed_ms !== null;
  item.dataset.state = stage.running ? "running" : hasBegun ? "begun" : "waiting";
  say(title, `${stage.at} ${stage.title}`);
  say(rows, stage.done ? plural(stage.rows, "row") : "");
  say(time, hasBegun ? span(stage.elapsed_ms / 1000) : "");
  fill(bar, stage.done / stage.tasks);
  say(tasks, `${count(stage.done)}/${count(stage.tasks)}${stage.reruns ? ` +${stage.reruns}` : ""}`);
  const reads = stage.inputs.map((input) => `${input.stage}${input.broadcast ? " (broadcast)" : ""}`);
  item.title = [
    `Stage ${stage.at}: ${stage.title}`,
    reads.length && `reads ${reads.length > 1 ? "stages" : "stage"} ${reads.join(", ")}`,
    stage.done && `${plural(stage.rows, "row")}, ${bytes(stage.bytes)}`,
    stage.done && `${span(stage.task_ms / 1000)} of work in ${plural(stage.done, "task")}`,
  ].filter(Boolean).join("\n");
}
