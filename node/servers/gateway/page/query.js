// The box for SQL: a statement, how far it is, its answer or what is wrong with it.

import { chart } from "./chart.js";
import { ask } from "./peer.js";
import { count, el, plural, put, say, span } from "./words.js";

const FORMER_MAX = 30;

const box = document.getElementById("statement");
let running;

export const draft = () => box.value;

export function begin(carried) {
  box.value = carried || former()[0] || "";
  document.getElementById("query").addEventListener("submit", (event) => {
    event.preventDefault();
    run();
  });
  box.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) run();
  });
  document.getElementById("stop").addEventListener("click", () => running?.abort());
  drawFormer();
}

/** `#sql/STATEMENT` puts one into the box, and leaves it to people to run it. */
export function open(statement) {
  if (statement) {
    box.value = statement;
    history.replaceState(null, "", "#sql");
  }
  box.focus();
}

export function draw({ jobs }) {
  if (!running) return;
  const job = jobs.find((job) => job.state === "running" && job.title.trim() === running.sql.trim());
  const sum = (key) => job.stages.reduce((sum, stage) => sum + stage[key], 0);
  const part = job?.stages.length ? `${sum("done")} of ${plural(sum("tasks"), "task")} · ` : "";
  say(document.getElementById("progress"), `${part}${span((performance.now() - running.since) / 1000)}`);
}

/** The session of this tab: its settings, temporary tables and transaction. A reload begins a new one. */
let session = "";

async function run() {
  const sql = box.value;
  if (!sql.trim() || running) return;
  const mine = (running = Object.assign(new AbortController(), { sql, since: performance.now() }));
  remember(sql);
  toggle(true);
  const panel = document.getElementById("answer");
  try {
    const request = { method: "POST", signal: mine.signal, headers: { accept: "application/json" }, body: JSON.stringify({ sql, session }) };
    const answer = await ask("/v1/sql", request);
    session = answer.session ?? session;
    drawAnswer(panel, answer);
  } catch (error) {
    drawError(panel, error);
  }
  panel.hidden = false;
  running = undefined;
  toggle(false);
}

function toggle(runs) {
  document.getElementById("run").disabled = runs;
  document.getElementById("stop").hidden = !runs;
  const isOpen = !runs && session && JSON.parse(session).transaction;
  say(document.getElementById("progress"), isOpen ? "in a transaction, until COMMIT or ROLLBACK" : "");
}

function drawAnswer(panel, answer) {
  const { rows, total, job } = answer;
  const size = total === null ? `the first ${count(rows.length)} rows` : answer.cut ? `the first ${count(rows.length)} of ${plural(total, "row")}` : plural(rows.length, "row");
  const facts = [size, job && span(job.elapsed_ms / 1000)].filter(Boolean).join(" · ");
  const drawn = chart(answer);
  const table = rowsTable(answer);
  if (drawn) drawn.hidden = true;
  const flip = el("button", { "aria-pressed": "false", onclick: () => {
    drawn.hidden = !drawn.hidden;
    table.hidden = !drawn.hidden;
    flip.setAttribute("aria-pressed", String(!drawn.hidden));
  } }, "Chart");
  put(panel,
    el("div", { class: "bar" }, el("span", { class: "most" }, facts), job && el("a", { class: "button", href: `#jobs/${job.id}` }, "Tasks"), drawn && flip),
    drawn, table);
}

/** An answer as a table. */
export function rowsTable({ columns, rows }) {
  const kinds = columns.map((column) => (column.numeric ? "number" : ""));
  const text = (cell) => (cell === null ? el("i", { class: "quiet" }, "NULL") : typeof cell === "object" ? JSON.stringify(cell) : String(cell));
  const head = columns.map((column, at) => el("th", { class: kinds[at], title: column.type }, column.name));
  const body = rows.map((row) => el("tr", {}, row.map((cell, at) => el("td", { class: kinds[at] }, text(cell)))));
  return el("div", { class: "scroll rows", tabindex: "0", role: "region", "aria-label": "Rows" }, el("table", {}, el("thead", {}, el("tr", {}, head)), el("tbody", {}, body)));
}

function drawError(panel, error) {
  if (error.name === "AbortError") {
    panel.replaceChildren(el("p", { class: "quiet" }, "Cancelled."));
    return;
  }
  const gone = error instanceof TypeError;
  const message = gone ? "The peer does not answer any more. Run a query again: another one takes it. Whether a statement that writes took effect is unknown: see DESCRIBE HISTORY first." : error.message;
  put(panel, el("p", { class: "notice bad" }, message), error.hint && el("p", { class: "quiet" }, error.hint));
  const [, line, column] = message.match(/\(line (\d+), column (\d+)\)/) ?? [];
  if (line) mark(Number(line), Number(column));
}

/** Selects the word at a place of the statement. */
function mark(line, column) {
  const lines = box.value.split("\n").slice(0, line - 1);
  const start = lines.reduce((sum, line) => sum + line.length + 1, 0) + column - 1;
  const word = box.value.slice(start).match(/^([\p{L}\p{N}_]+|.)/su)?.[0] ?? "";
  box.focus();
  box.setSelectionRange(start, start + word.length);
}

function former() {
  try {
    return JSON.parse(localStorage.getItem("queries")) ?? [];
  } catch {
    return [];
  }
}

function remember(sql) {
  const all = [sql, ...former().filter((other) => other !== sql)].slice(0, FORMER_MAX);
  localStorage.setItem("queries", JSON.stringify(all));
  drawFormer();
}

function drawFormer() {
  const [select, all] = [document.getElementById("former"), former()];
  select.hidden = !all.length;
  select.replaceChildren(el("option", { value: "" }, "Former queries"), ...all.map((sql, at) => el("option", { value: at }, sql.replace(/\s+/g, " ").slice(0, 80))));
  select.onchange = () => {
    if (select.value !== "") box.value = all[select.value];
    select.value = "";
    box.focus();
  };
}
