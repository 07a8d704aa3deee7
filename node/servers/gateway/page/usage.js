// What each peer uses of its machine, and the links of the selected one.

import { ask } from "./peer.js";
import { bytes, count, el, fill, keep, plural, say } from "./words.js";

/** The least time between two samples, and more for each member, in ms. */
const [SAMPLE_MS, MEMBER_MS] = [1000, 10];
/** Two samples that are further apart tell nothing of the present load, in seconds. */
const SAMPLE_GAP_MAX = 60;
/** Links that are listed: missing and slow ones come first. */
const LINKS_MAX = 100;

let samples = new Map();
let sampledAt = -Infinity;
/** The links of the peer `id`, or the `error` that came instead. */
let measured = {};
let asked;

/** Takes a sample of all peers and measures the links of one, unless that is under way or was just done. */
export function look(members, selected, draw) {
  const id = selected || members.find((member) => member.self)?.id;
  if (asked || (id === measured.id && performance.now() - sampledAt < SAMPLE_MS + members.length * MEMBER_MS)) return;
  sampledAt = performance.now();
  const sample = ask("/v1/usage").then(record, () => {});
  const links = ask(`/v1/members/${encodeURIComponent(id)}/links`).then((links) => ({ links }), (error) => ({ error }));
  asked = Promise.all([sample.then(draw), links.then((found) => (measured = { id, ...found })).then(draw)]).finally(() => (asked = undefined));
}

/** Keeps the answer of `/v1/usage`. Each peer's `load` is the busy part of its cores since the sample before. */
export function record(answer) {
  samples = new Map(answer.map((now) => {
    const before = samples.get(now.id);
    const [gap, used] = [now.uptime_seconds - before?.uptime_seconds, now.cpu_seconds - before?.cpu_seconds];
    // After a restart both count from zero.
    const isKnown = now.cpu_seconds !== null && gap > 0 && gap < SAMPLE_GAP_MAX && used >= 0;
    return [now.id, { ...now, load: isKnown ? Math.min(used / gap / now.cores, 1) : undefined }];
  }));
}

/** Fills a peer's cells. They are empty if it has not answered. */
export function updateCells([processor, memory, links], member) {
  const sample = samples.get(member.id);
  const { load, memory_bytes: used, memory_bytes_max: max } = sample ?? {};
  processor.firstChild.hidden = load === undefined;
  fill(processor.firstChild, load ?? 0);
  say(processor.lastChild, !sample ? "" : `${load === undefined ? "" : `${Math.round(load * 100)}% of `}${plural(sample.cores, "core")}`);
  processor.title = sample?.processor ?? "";
  memory.firstChild.hidden = !used || !max;
  fill(memory.firstChild, used && max ? used / max : 0);
  say(memory.lastChild, used ? `${bytes(used)}${max ? ` of ${bytes(max)}` : ""}` : "");
  const link = links.firstChild;
  link.href = `#mesh/${member.id}`;
  link.className = sample?.unlinked ? "warn" : "";
  say(link, sample ? `${count(sample.linked)} of ${count(sample.linked + sample.unlinked)}${sample.relayed ? `, ${count(sample.relayed)} relayed` : ""}` : "");
}

/** Shows the links of the selected peer, or else of this one. */
export function drawLinks(members, selected) {
  const panel = document.getElementById("links");
  const peer = members.find((member) => (selected ? member.id === selected : member.self));
  panel.hidden = !peer || members.length < 2;
  if (panel.hidden) return;
  const { links, error } = measured.id === peer.id ? measured : {};
  const names = new Map(members.map((member) => [member.id, member.name]));
  const nameOf = (id) => names.get(id) ?? id?.slice(0, 8);
  const named = (links ?? []).map((link) => ({ ...link, name: nameOf(link.id), relay: nameOf(link.relay) }));
  // Near peers keep their places while their round trips vary.
  const rank = (link) => (link.route === "none" ? 3 : link.round_trip_ms === null ? 2 : link.round_trip_ms >= 100 ? 1 : 0);
  named.sort((a, b) => rank(b) - rank(a) || a.name.localeCompare(b.name, "en", { numeric: true }));
  say(panel.querySelector("h2"), `Links of ${peer.name}`);
  const words = [samples.get(peer.id)?.processor, error?.message, links?.length === 0 && "no other peer is alive", named.length > LINKS_MAX && `${LINKS_MAX} of ${count(named.length)}`];
  say(panel.querySelector(".bar span"), words.filter(Boolean).join(" · "));
  const make = (link) => el("li", {}, el("a", { class: "cut", href: `#mesh/${link.id}` }), el("span"));
  keep(panel.querySelector("ul"), named.slice(0, LINKS_MAX), (link) => link.id, make, (item, link) => {
    say(item.firstChild, link.name);
    say(item.lastChild, describe(link));
    item.lastChild.className = link.round_trip_ms === null ? "warn" : "quiet";
  });
}

function describe({ route, relay, round_trip_ms: ms }) {
  if (route === "none") return "no link";
  return `${relay ? `through ${relay}` : route}, ${ms === null ? "no answer" : `${ms.toFixed(ms < 10 ? 1 : 0)} ms`}`;
}
