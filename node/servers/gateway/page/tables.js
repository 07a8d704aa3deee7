// Tables and views of the catalogue, and one with its columns.

import { ask } from "./peer.js";
import { rowsTable } from "./query.js";
import { count, el, plural, put, say } from "./words.js";

const KINDS = { "BASE TABLE": "table", VIEW: "view", EXTERNAL: "external" };

/** The table that was last asked for; answers about another one come too late. */
let wanted;

const rows = (sql) => ask("/v1/sql", { method: "POST", headers: { accept: "application/json" }, body: JSON.stringify({ sql }) });
const text = (value) => `'${value.replaceAll("'", "''")}'`;
const identifier = (name) => `"${name.replaceAll('"', '""')}"`;
const button = (label, sql) => el("a", { class: "button", href: `#sql/${encodeURIComponent(sql)}` }, label);
const explain = (error) => [error.message, error.hint].filter(Boolean).join(". ");

/** `#tables/SCHEMA/TABLE` shows one. No name has a slash, since each is a folder. */
export async function open(rest) {
  wanted = rest;
  const [panel, status] = [document.getElementById("table"), document.getElementById("tables-count")];
  panel.hidden = true;
  say(status, "…");
  try {
    const answer = await rows("SELECT table_schema, table_name, table_type, comment FROM information_schema.tables ORDER BY 1, 2");
    if (wanted !== rest) return;
    const tables = answer.rows.map(([schema, name, type, comment]) => ({ schema, name, kind: KINDS[type] ?? type.toLowerCase(), comment }));
    const size = answer.cut ? `the first ${count(tables.length)}` : plural(tables.length, "name");
    say(status, tables.length ? size : "There are none. Make one with: CREATE TABLE shop.orders AS SELECT …");
    put(document.querySelector("#table-list tbody"), tables.map(row));
    const chosen = tables.find(({ schema, name }) => `${schema}/${name}` === rest);
    if (chosen) await drawTable(panel, chosen, () => wanted === rest);
  } catch (error) {
    if (wanted === rest) say(status, explain(error));
  }
}

function row({ schema, name, kind, comment }) {
  const link = el("a", { href: `#tables/${encodeURIComponent(`${schema}/${name}`)}` }, `${schema}.${name}`);
  return el("tr", {}, el("td", { class: "most" }, link), el("td", {}, kind), el("td", { class: "wide" }, comment));
}

async function drawTable(panel, { schema, name, kind, comment }, isWanted) {
  const columns = await rows(`SELECT column_name AS "Column", data_type AS "Type", is_nullable AS "Nullable", coalesce(comment, '') AS "Comment"
FROM information_schema.columns WHERE table_schema = ${text(schema)} AND table_name = ${text(name)} ORDER BY ordinal_position`);
  if (!isWanted()) return;
  const table = `${identifier(schema)}.${identifier(name)}`;
  put(panel,
    el("div", { class: "bar" },
      el("h2", { class: "most cut" }, `${schema}.${name}`),
      kind === "table" && button("History", `DESCRIBE HISTORY ${table}`),
      button("Definition", `SHOW CREATE TABLE ${table}`),
      button("Query", `SELECT *\nFROM ${table}\nLIMIT 100`)),
    comment && el("p", { class: "quiet" }, comment),
    rowsTable(columns));
  panel.hidden = false;
}
