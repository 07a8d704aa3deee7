// Objects: folders as their names have them, and one with its first rows.

import { hasKey } from "./key.js";
import { ask, save } from "./peer.js";
import { rowsTable } from "./query.js";
import { bytes, count, el, keep, moment, plural, put, say } from "./words.js";

/** Names that a peer gives at once, and folders that are leapt over for one page. */
const [PAGE, LEAPS_MAX] = [1000, 40];
const ROWS = 20;
/** No character comes later, so that with it behind a folder's name all of the folder is passed. */
const LAST = "\u{10ffff}";

let shown = { prefix: undefined };

const path = (name) => name.split("/").map(encodeURIComponent).join("/");
const link = (name) => `#objects/${encodeURIComponent(name)}`;

/** A table's name in a query. */
const quoted = (name) => `'${name.replaceAll("'", "''")}'`;

export async function open(rest) {
  const prefix = rest.slice(0, rest.lastIndexOf("/") + 1);
  const object = rest.length > prefix.length ? rest : undefined;
  crumbs(prefix, object);
  drawObject(object);
  if (prefix === shown.prefix) return;
  shown = { prefix, entries: [], after: undefined, more: true };
  document.querySelector("#object-list tbody").replaceChildren();
  await more(shown);
}

/** Reads on; a folder is named once, and what is in it is leapt over. */
async function more(listing) {
  const button = document.getElementById("objects-more");
  const count = document.getElementById("objects-count");
  button.hidden = true;
  say(count, "…");
  try {
    for (let leap = 0; listing.more && leap < LEAPS_MAX && !(leap && listing.entries.length >= listing.enough); leap++) {
      const query = new URLSearchParams({ prefix: listing.prefix, limit: leap ? 50 : PAGE });
      if (listing.after) query.set("after", listing.after);
      const page = await ask(`/v1/objects?${query}`);
      if (listing !== shown) return;
      add(listing, page);
      listing.enough ??= PAGE;
    }
    listing.enough = listing.entries.length + PAGE;
    drawList(listing);
  } catch (error) {
    say(count, error.message);
  }
  button.hidden = !listing.more;
  button.onclick = () => more(listing);
}

function add(listing, page) {
  for (const object of page.objects) {
    const rest = object.name.slice(listing.prefix.length);
    const slash = rest.indexOf("/");
    const name = slash < 0 ? object.name : listing.prefix + rest.slice(0, slash + 1);
    if (slash < 0) listing.entries.push(object);
    else if (listing.entries.at(-1)?.name !== name) listing.entries.push({ name, folder: true });
  }
  const last = listing.entries.at(-1);
  listing.more = page.more;
  listing.after = last?.folder ? last.name + LAST : last?.name;
}

function drawList(listing) {
  const words = plural(listing.entries.length, "entry").replace("entrys", "entries");
  say(document.getElementById("objects-count"), listing.entries.length || listing.more ? words + (listing.more ? " so far" : "") : "There is nothing here. Bring files in with: shoal put FILE BUCKET/");
  keep(document.querySelector("#object-list tbody"), listing.entries, (entry) => entry.name, (entry) => {
    const name = el("a", { href: link(entry.name) }, entry.name.slice(listing.prefix.length));
    if (entry.folder) return el("tr", {}, el("td", { class: "most" }, name), el("td"), el("td", { class: "wide" }), el("td", { class: "wide" }));
    const [size, format, time] = [bytes(entry.bytes), entry.format, moment(entry.modified_ms)];
    return el("tr", {}, el("td", { class: "most" }, name), el("td", { class: "number" }, size), el("td", { class: "wide" }, format), el("td", { class: "wide" }, time));
  });
}

function crumbs(prefix, object) {
  const parts = prefix.split("/").slice(0, -1);
  const links = parts.map((part, at) => [" / ", el("a", { href: link(`${parts.slice(0, at + 1).join("/")}/`) }, part)]);
  const last = object && [" / ", el("span", {}, object.slice(prefix.length))];
  document.getElementById("crumbs").replaceChildren(el("a", { href: "#objects" }, "Buckets"), ...links.flat(), ...(last ?? []));
}

async function drawObject(name) {
  const panel = document.getElementById("object");
  panel.hidden = !name;
  panel.dataset.name = name ?? "";
  if (!name) return;
  const isShown = () => panel.dataset.name === name;
  panel.replaceChildren(el("p", { class: "quiet" }, "…"));
  try {
    const object = await ask(`/v1/manifests/${path(name)}?check=true`);
    if (!isShown()) return;
    const facts = [bytes(object.bytes), object.format, plural(object.chunks, "chunk"), `stored ${moment(object.modified_ms)}`];
    const from = `FROM ${quoted(name)}`;
    const rows = el("div", {}, el("p", { class: "quiet" }, object.format === "bytes" ? "Plain bytes have no rows." : "…"));
    const [href, download] = [`/v1/objects/${path(name)}`, name.split("/").at(-1)];
    const saveWithKey = (event) => {
      event.preventDefault();
      save(href, download).catch((error) => panel.append(el("p", { class: "notice bad" }, error.message)));
    };
    put(panel,
      el("div", { class: "bar" },
        el("h2", { class: "most cut" }, name),
        el("a", { class: "button", href, download, onclick: hasKey() && saveWithKey }, "Download"),
        object.format !== "bytes" && el("a", { class: "button", href: `#sql/${encodeURIComponent(`SELECT *\n${from}\nLIMIT 100`)}` }, "Query")),
      el("p", { class: "quiet" }, facts.join(" · ")),
      object.whole === false && el("p", { class: "notice bad" }, "Parts of it are on no peer that answers now."),
      rows);
    if (object.format === "bytes") return;
    const answer = await ask("/v1/sql", { method: "POST", headers: { accept: "application/json" }, body: JSON.stringify({ sql: `SELECT * ${from} LIMIT ${ROWS}` }) });
    if (isShown()) rows.replaceChildren(rowsTable(answer), el("p", { class: "quiet" }, answer.rows.length < ROWS ? `all ${count(answer.rows.length)} rows` : `the first ${ROWS} rows`));
  } catch (error) {
    const words = [error.message, error.hint].filter(Boolean).join(". ");
    if (isShown()) panel.append(el("p", { class: "notice bad" }, words));
  }
}
