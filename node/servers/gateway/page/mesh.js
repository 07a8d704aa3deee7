// The mesh: who is there, what they hold and do, and what is wrong.

import * as jobs from "./jobs.js";
import { pageOf, reachable } from "./peer.js";
import * as usage from "./usage.js";
import { bytes, colour, count, el, fill, keep, meter, paper, plural, say, span, tip } from "./words.js";

/** More peers than this are also shown as a map, and can be looked for. */
const FEW = 24;
/** Rows of the table of peers: those that are not well come first. */
const ROWS_MAX = 100;

const ORDER = { dead: 0, suspected: 1, leaving: 2, alive: 3 };
/** The mesh does not miss a guest, so guests come last in any state. */
const rank = (member) => (member.guest ? ORDER.alive + 1 : ORDER[member.state]);

export function open(selected) {
  if (selected) document.getElementById("links").scrollIntoView({ block: "nearest" });
}

/** `selected` is the id of the peer whose links are shown. */
export function draw(state, selected) {
  const { status, health } = state;
  drawFigures(state);
  keep(document.getElementById("notices"), status.notices, (notice) => notice, (notice) => el("li", { class: "notice" }, notice));
  const latest = state.jobs.find(jobs.runs) ?? state.jobs[0];
  jobs.drawJob(document.getElementById("latest"), state.details.get(latest?.id), state, "No job has run yet. Run one: ");

  const load = jobs.load(state);
  const conditions = new Map((health?.members ?? []).map((member) => [member.id, member]));
  const pages = new Set(reachable(status.members).map((member) => member.id));
  const members = status.members.map((member) => ({
    ...member,
    running: Math.min(load.get(member.id) ?? 0, member.slots || Infinity),
    condition: conditions.get(member.id),
    page: pages.has(member.id) && pageOf(member),
  }));
  drawSwarm(members);
  const find = document.getElementById("peers-find");
  find.hidden = members.length <= FEW;
  find.oninput = () => draw(state, selected);
  const word = find.value.trim().toLowerCase();
  const found = members.filter((member) => !word || `${member.name} ${member.zone} ${member.id} ${member.guest ? "guest" : ""}`.toLowerCase().includes(word));
  const names = new Intl.Collator("en", { numeric: true });
  found.sort((a, b) => rank(a) - rank(b) || names.compare(a.name, b.name));
  const shown = found.slice(0, ROWS_MAX);
  say(document.getElementById("peers-count"), shown.length < members.length ? `${count(shown.length)} of ${count(members.length)}` : "");
  keep(document.querySelector("#peers tbody"), shown, (member) => member.id, makePeer, (row, member) => updatePeer(row, member, members.length));
  usage.drawLinks(status.members, selected);
}

function drawFigures({ status, health, isLimited, jobs: list }) {
  const members = status.members.filter((member) => !member.guest);
  const alive = members.filter((member) => member.state === "alive").length;
  const guests = status.members.filter((member) => member.guest && member.state === "alive").length;
  const running = list.filter(jobs.runs).length;
  const stored = health?.members.reduce((sum, member) => sum + (member.chunk_bytes ?? 0), 0);
  const figures = [
    ["Peers", `${count(alive)} of ${count(members.length)}`, guests ? `alive, and ${plural(guests, "guest")}` : "alive", alive < members.length && "warn"],
    ["Running", count(running), running === 1 ? "job" : "jobs"],
    ["Stored", isLimited ? "–" : stored === undefined ? "…" : bytes(stored), `with ${status.layout?.replicas ?? 0} replicas`],
    isLimited && !status.moving ? ["Replicas", "–", "shown to admin keys"] : replicas(status, health),
  ];
  const make = ([name]) => el("div", {}, el("dt", {}, name), el("dd"), el("dd", { class: "quiet" }));
  keep(document.getElementById("figures"), figures, ([name]) => name, make, (box, [, figure, words, mood]) => {
    box.className = mood || "";
    say(box.children[1], figure);
    say(box.children[2], words);
  });
}

/** What moves, or is missing, or that nothing is. */
function replicas({ moving }, health) {
  if (moving) {
    const all = moving.copies_brought + moving.copies_missing;
    const left = moving.left_seconds === null ? "" : `, about ${span(moving.left_seconds)} left`;
    const part = all ? `${count(moving.copies_brought)} of ${count(all)}` : "looking";
    return ["Replicas", part, `being restored, ${bytes(moving.bytes_missing)} missing${left}`, "warn"];
  }
  if (!health) return ["Replicas", "…", ""];
  if (health.copies_missing) return ["Replicas", count(health.copies_missing), `missing, ${bytes(health.bytes_missing)}`, "warn"];
  return health.full ? ["Replicas", "complete", "as peers count them"] : ["Replicas", "at risk", "a peer is away", "warn"];
}

function makePeer() {
  const cell = (kind, ...content) => el("td", { class: kind }, ...content);
  const name = el("td", { class: "name" }, el("i", { class: "dot" }), el("a"), el("span", { class: "quiet" }));
  const gauge = (kind) => cell(kind, meter(0), el("span"));
  const tasks = cell("", el("span", { class: "slots" }), el("span"));
  return el("tr", {}, name, cell("wide"), cell("number wide"), gauge(""), cell("number wide"), tasks, gauge("processor"), gauge(""), cell("", el("a")), cell("wide"), cell("wide"));
}

function updatePeer(row, member, members) {
  const [name, zone, share, stored, free, tasks, processor, memory, links, since, version] = row.cells;
  const [dot, link, word] = name.children;
  dot.dataset.state = member.state;
  say(link, member.name);
  // A page of its own has whoever listens on this machine.
  if (member.page) link.href = member.page;
  else link.removeAttribute("href");
  link.title = member.id;
  const disk = member.condition?.disk;
  const words = [member.self && "this peer", member.guest && "guest", member.state !== "alive" && (member.stopped ? "stopped" : member.state), disk && disk !== "fine" && `disk ${disk}`];
  say(word, words.filter(Boolean).join(", "));
  row.classList.toggle("away", member.state === "dead" || member.stopped);
  say(zone, member.zone);
  say(share, member.guest ? "" : `${(member.share * 100).toFixed(members > 200 ? 2 : 1)}%`);
  // A peer that is away does not say what it holds.
  const { chunk_bytes: held, free_bytes: left } = member.condition ?? {};
  const isKnown = held != null && left != null;
  stored.firstChild.hidden = !isKnown;
  fill(stored.firstChild, isKnown ? held / (held + left || 1) : 0);
  say(stored.lastChild, isKnown ? bytes(held) : "");
  say(free, isKnown ? bytes(left) : "");
  const [squares, text] = tasks.children;
  const many = member.slots > 16;
  keep(squares, many ? [] : [...Array(member.slots ?? 0).keys()], (slot) => slot, () => el("i"), (square, slot) => {
    square.className = slot < member.running ? "on" : "";
  });
  say(text, many ? `${member.running} of ${member.slots}` : "");
  tasks.title = `${member.running} of ${plural(member.slots ?? 0, "slot")} busy`;
  usage.updateCells([processor, memory, links], member);
  say(since, span(member.since_seconds).replace(/ \d+ (s|ms|min)$/, ""));
  say(version, member.version);
}

/** All peers as squares: the well ones calm, the busy ones stronger, the others in warning colours. */
function drawSwarm(members) {
  const canvas = document.getElementById("swarm");
  canvas.hidden = members.length <= FEW;
  if (canvas.hidden) return;
  const size = members.length > 2000 ? 8 : members.length > 300 ? 12 : 18;
  const columns = Math.max(1, Math.floor(canvas.clientWidth / size));
  const [context] = paper(canvas, Math.ceil(members.length / columns) * size);
  const colours = { alive: colour("accent"), suspected: colour("warn"), leaving: colour("quiet"), dead: colour("bad") };
  members.forEach((member, at) => {
    const busy = member.slots ? member.running / member.slots : 0;
    context.globalAlpha = member.state === "alive" ? 0.35 + 0.65 * busy : 1;
    context.fillStyle = colours[member.state];
    context.fillRect((at % columns) * size, Math.floor(at / columns) * size, size - 2, size - 2);
  });
  context.globalAlpha = 1;
  canvas.onpointermove = (event) => {
    const member = members[Math.floor(event.offsetY / size) * columns + Math.floor(event.offsetX / size)];
    tip(event, member && [member.name, `${member.state}, ${member.guest ? "guest" : `zone ${member.zone}`}`, `${member.running} of ${plural(member.slots ?? 0, "slot")} busy`]);
  };
  canvas.onpointerleave = (event) => tip(event);
}
