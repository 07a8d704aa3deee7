// Named actors, awake or asleep.

import { ask } from "./peer.js";
import { bytes, count, el, keep, moment, plural, say } from "./words.js";

/** A listing reads the record of each actor, so it is repeated only after so many ms. */
const PAUSE_MS = 3000;

let askedAt = -Infinity;
let prefix = "";

/** `#actors/PREFIX` shows those whose names begin so. */
export function open(rest) {
  [prefix, askedAt] = [rest, -Infinity];
}

export async function draw() {
  if (performance.now() < askedAt + PAUSE_MS) return;
  askedAt = Infinity;
  const status = document.getElementById("actors-count");
  try {
    const { actors, more } = await ask(`/v1/named-actors?prefix=${encodeURIComponent(prefix)}`);
    const some = more ? `The first ${count(actors.length)}; add a prefix to the address, as in #actors/shop/` : plural(actors.length, "actor");
    say(status, actors.length ? some : 'There are none. In Python: mesh.named_actor(Cart, "shop/cart/7")');
    keep(document.querySelector("#actor-list tbody"), actors, (actor) => actor.name, row, update);
  } catch (error) {
    say(status, [error.message, error.hint].filter(Boolean).join(". "));
  } finally {
    askedAt = performance.now();
  }
}

function row({ name }) {
  const classes = ["", "number", "wide", "wide", "number wide", "why wide"];
  return el("tr", {}, el("td", { class: "most" }, name), classes.map((kind) => el("td", { class: kind })));
}

function update(row, actor) {
  const alarm = actor.alarm_ms === null ? "" : moment(actor.alarm_ms);
  const cells = [actor.class, bytes(actor.state_bytes), moment(actor.changed_ms), alarm, count(actor.unsent), actor.failure ?? ""];
  cells.forEach((cell, at) => say(row.children[at + 1], cell));
}
