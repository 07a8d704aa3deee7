// Sources, materialized views and sinks with their rows and lag, and the rows of one as they change.

import { ask } from "./peer.js";
import { rowsTable } from "./query.js";
import { count, el, keep, plural, put, say, span } from "./words.js";

/** The rows of a view or source that are shown. */
const ROWS_SHOWN = 100;

const text = (value) => `'${value.replaceAll("'", "''")}'`;
const explain = (error) => [error.message, error.hint].filter(Boolean).join(". ");

/** The name that is shown, and whether the peer is being asked. */
let wanted = "";
let isAsking = false;

/** `#streams/NAME` shows one. */
export function open(rest) {
  wanted = rest;
  document.getElementById("stream").hidden = true;
}

export async function draw() {
  if (isAsking) return;
  isAsking = true;
  const status = document.getElementById("streams-count");
  try {
    const streams = await ask("/v1/streams");
    say(status, streams.length ? plural(streams.length, "name") : "There are none. Begin with: CREATE SOURCE live.bids (price BIGINT)");
    keep(document.querySelector("#stream-list tbody"), streams, (stream) => stream.name, row, update);
    const chosen = streams.find((stream) => stream.name === wanted);
    if (chosen) await drawStream(chosen);
  } catch (error) {
    say(status, explain(error));
  } finally {
    isAsking = false;
  }
}

function row({ name }) {
  const link = el("a", { href: `#streams/${encodeURIComponent(name)}` }, name);
  const classes = ["", "number", "number wide", "number", "number wide", "number wide", "why wide"];
  return el("tr", {}, el("td", { class: "most" }, link), classes.map((kind) => el("td", { class: kind })));
}

function update(row, { kind, rows, behind_rows, lag_ms, late_rows, set_aside, waits_for, error }) {
  const why = error ?? (waits_for ? `waits for ${waits_for}` : "");
  const cells = [kind, count(rows), count(behind_rows), span(lag_ms / 1000), count(late_rows), count(set_aside), why];
  cells.forEach((cell, at) => say(row.children[at + 1], cell));
  row.classList.toggle("failing", Boolean(error));
}

/** Of a log its newest rows, of any other view its first. */
function queryOf({ name, kind, mode, newest_after }) {
  const isLog = kind === "source" || mode === "appended" || mode === "closing";
  if (!isLog) return `SELECT * FROM ${text(name)} LIMIT ${ROWS_SHOWN}`;
  return `SELECT * FROM ${text(name)} WHERE _append > ${newest_after} ORDER BY _append DESC LIMIT ${ROWS_SHOWN}`;
}

async function drawStream(stream) {
  const panel = document.getElementById("stream");
  // A view changes with its inputs, before its keeper has got there.
  const version = JSON.stringify([stream.name, stream.appends, stream.modified_ms, stream.behind_rows, stream.error, stream.waits_for]);
  if (!panel.hidden && panel.dataset.version === version) return;
  const sql = stream.kind !== "sink" && queryOf(stream);
  const request = { method: "POST", headers: { accept: "application/json" }, body: JSON.stringify({ sql }) };
  const rows = sql && (await ask("/v1/sql", request).then(rowsTable, (error) => el("p", { class: "notice bad" }, explain(error))));
  if (wanted !== stream.name) return;
  const scrolled = panel.querySelector(".rows")?.scrollTop ?? 0;
  put(panel,
    el("div", { class: "bar" },
      el("h2", { class: "most cut" }, stream.name),
      sql && el("a", { class: "button", href: `#sql/${encodeURIComponent(sql)}` }, "Query")),
    el("pre", {}, stream.statement),
    stream.error && el("p", { class: "notice bad" }, stream.error),
    stream.waits_for && el("p", { class: "notice" }, `It waits for ${stream.waits_for}.`),
    stream.set_aside_reason && el("p", { class: "notice" },
      el("a", { href: `#streams/${encodeURIComponent(`${stream.name}.errors`)}` }, `${plural(stream.set_aside, "record")} set aside`),
      `. The last: ${stream.set_aside_reason}`),
    rows);
  panel.hidden = false;
  panel.dataset.version = version;
  if (rows) rows.scrollTop = scrolled;
}
