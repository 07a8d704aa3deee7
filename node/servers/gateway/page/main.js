// Which part of the page is shown, and when its peer is asked.

import { askForKey, asksForKey } from "./key.js";
import { broughtAlong, goOn, ask, askLines, isRemote, pageOf, reachable } from "./peer.js";
import { el, forgetColours, put, say } from "./words.js";
import * as mesh from "./mesh.js";
import * as jobs from "./jobs.js";
import * as objects from "./objects.js";
import * as tables from "./tables.js";
import * as streams from "./streams.js";
import * as actors from "./actors.js";
import * as query from "./query.js";
import * as usage from "./usage.js";

/** How long the peer is left alone while a job runs, while none does, and more for each member, in ms. */
const [BUSY_MS, CALM_MS, MEMBER_MS] = [400, 1000, 2];
/** For so long its answer is waited for, and that about jobs before the rest is drawn, in ms. */
const [ANSWER_MS, JOBS_MS] = [5000, 700];
/** How often all peers are asked for their disks, in ms. */
const HEALTH_MS = 10_000;
/** In vain so often, the peer counts as gone. */
const FAILURES_MAX = 2;
/** So many other peers are offered then. */
const LINKS_MAX = 5;

const state = { status: undefined, jobs: [], details: new Map(), health: undefined };
const parts = { mesh, jobs, objects, tables, streams, actors, sql: query };
const came = broughtAlong();
let failures = 0;
let healthAt = -Infinity;
let timer;
let jobsAsked;

function route() {
  const [, part = "mesh", rest = ""] = location.hash.match(/^#([a-z]+)\/?(.*)$/s) ?? [];
  return { part: part in parts ? part : "mesh", rest: decodeURIComponent(rest) };
}

function show() {
  const { part, rest } = route();
  for (const name of Object.keys(parts)) document.getElementById(name).hidden = name !== part;
  for (const link of document.querySelectorAll("nav a")) {
    if (link.hash === `#${part}`) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  parts[part].open?.(rest, state);
  draw();
}

function draw() {
  const { part, rest } = route();
  if (state.status) parts[part].draw?.(state, rest);
}

function banner(...words) {
  const box = document.getElementById("banner");
  box.hidden = !words.length;
  put(box, ...words);
}

async function look() {
  state.status = await ask("/v1/status", { signal: AbortSignal.timeout(ANSWER_MS) });
  // Each refusal is a line in the audit log.
  if (!state.isLimited && performance.now() - healthAt > HEALTH_MS) {
    healthAt = performance.now();
    askLines("/v1/health?quick=true").then((health) => (state.health = health), (error) => (state.isLimited = error.kind === "forbidden"));
  }
  const { part, rest } = route();
  if (part === "mesh") usage.look(state.status.members, rest, draw);
  // Jobs are asked of all peers, of which one may take seconds to answer or to be given up.
  await Promise.race([lookAtJobs(), new Promise((done) => setTimeout(done, JOBS_MS))]);
}

/** Looks at the jobs, unless that is under way. */
function lookAtJobs() {
  const look = async () => {
    state.jobs = await ask("/v1/jobs?recent=true");
    state.details = await jobs.details(state, route());
  };
  jobsAsked ??= look().then(draw, () => {}).finally(() => (jobsAsked = undefined));
  return jobsAsked;
}

async function tick() {
  clearTimeout(timer);
  if (document.hidden || asksForKey()) return;
  try {
    await look();
    greet();
    failures = 0;
  } catch (error) {
    if (error.kind === "unauthenticated") return askForKey(error);
    if (++failures >= FAILURES_MAX) await lost();
  }
  draw();
  const rest = state.jobs.some(jobs.runs) || failures ? BUSY_MS : CALM_MS;
  clearTimeout(timer);
  timer = setTimeout(tick, rest + (state.status?.members.length ?? 0) * MEMBER_MS);
}

function greet() {
  const here = state.status.members.find((member) => member.self);
  say(document.getElementById("here"), here ? `seen by ${here.name}` : "");
  document.title = `${here?.name ?? "Shoal"} · Shoal`;
  if (came && came.mesh !== state.status.mesh) {
    banner(`${came.from} does not answer any more, and the peer that answers in its place is of another mesh.`);
  } else if (came) {
    banner(`${came.from} does not answer any more. This page goes on with ${here?.name}.`);
  } else if (failures) banner();
}

async function lost() {
  const members = state.status?.members ?? [];
  const here = members.find((member) => member.self)?.name ?? "The peer";
  const along = { from: here, mesh: state.status?.mesh, draft: query.draft(), theme: document.documentElement.dataset.theme };
  if (isRemote) {
    // The key stays with this address, so the user chooses the next one.
    const links = reachable(members).slice(0, LINKS_MAX).flatMap((member) => [" ", el("a", { href: pageOf(member) + location.hash }, member.name)]);
    return banner(`${here} does not answer. What you see is as it was.`, links.length > 0 && " Other peers:", ...links);
  }
  if (await goOn(members, along)) return;
  const elsewhere = members.some((member) => !member.self && member.pid === null);
  banner(
    `${here} does not answer. What you see is as it was; the page goes on when it is back. `,
    elsewhere && "The other peers are on other machines, which have pages of their own: ",
    elsewhere && el("code", {}, "ssh -L 7480:127.0.0.1:7480 HOST"),
  );
}

function theme(name) {
  if (name) document.documentElement.dataset.theme = name;
  forgetColours();
  for (const canvas of document.querySelectorAll("canvas")) canvas.redraw?.();
  draw();
}

document.getElementById("theme").addEventListener("click", () => {
  const dark = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const next = (document.documentElement.dataset.theme ?? dark) === "dark" ? "light" : "dark";
  localStorage.setItem("theme", next);
  theme(next);
});
theme(came?.theme ?? localStorage.getItem("theme"));
query.begin(came?.draft);
window.addEventListener("hashchange", show);
window.addEventListener("resize", draw);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => theme());
document.addEventListener("visibilitychange", tick);
show();
tick();
