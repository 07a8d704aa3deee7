// Jobs: all of them in a list, and one with its tasks.

import { ask } from "./peer.js";
import * as plan from "./plan.js";
import * as tasks from "./tasks.js";
import { bytes, count, el, fill, keep, meter, moment, plural, put, say, span } from "./words.js";

/** Running jobs whose tasks are looked at for the load of the peers. */
const WATCHED_MAX = 8;
/** Attempts that are listed for their time or their failure. */
const LISTED_MAX = 8;
/** Waits that are listed. */
const WAITS_MAX = 3;

export const runs = (job) => job.state === "running" || job.state === "planning";
const shownState = (job) => (job.error?.kind === "unknown_outcome" ? "unknown" : job.state);

/** The jobs whose events are shown: the one asked for, the latest, and those that run. */
export async function details(state, { part, rest }) {
  const wanted = new Set(state.jobs.filter(runs).slice(0, WATCHED_MAX).map((job) => job.id));
  const shown = part === "jobs" && rest ? rest : state.jobs[0]?.id;
  if (shown) wanted.add(shown);
  const final = (job) => job && !runs(job);
  const found = [...wanted].map(async (id) => {
    const known = state.details.get(id);
    const job = final(known) ? known : await ask(`/v1/jobs/${encodeURIComponent(id)}`).catch((error) => known ?? error);
    if (part === "jobs" && id === shown && job.stages && job.plan === undefined) job.plan = await askForPlan(id);
    return [id, job];
  });
  return new Map(await Promise.all(found));
}

/** The stages of a job's plan: none if no peer remembers them, and `undefined` if the question is to be repeated. */
const askForPlan = (id) =>
  ask(`/v1/jobs/${encodeURIComponent(id)}/plan`).then((plan) => plan.stages, (error) => (error.kind === "not_found" ? [] : undefined));

/** How many tasks run on each peer, by its id. */
export function load(state) {
  const load = new Map();
  for (const job of state.details.values()) {
    if (!runs(job)) continue;
    const told = tasks.attempts(job);
    for (const attempt of told.isCut ? [] : told.attempts) {
      if (attempt.state === "running") load.set(attempt.peer, (load.get(attempt.peer) ?? 0) + 1);
    }
  }
  return load;
}

export function open() {
  document.getElementById("job").replaceChildren();
}

export function draw(state, id) {
  const shown = state.details.get(id || state.jobs[0]?.id);
  drawJob(document.getElementById("job"), shown, state, id ? "" : "There is no job yet. Run one: ", shown?.plan);
  const body = document.querySelector("#job-list tbody");
  keep(body, state.jobs, (job) => job.id, makeRow, (row, job) => updateRow(row, job, shown));
}

function makeRow(job) {
  const link = el("a", { href: `#jobs/${job.id}`, class: "code cut", title: job.title }, oneLine(job.title));
  const cells = [el("td", {}, el("span", { class: "state" })), el("td", { class: "most" }, link)];
  return el("tr", {}, ...cells, el("td"), el("td", { class: "number" }), el("td", { class: "number wide" }), el("td", { class: "wide" }, moment(job.submitted_ms)));
}

function updateRow(row, job, shown) {
  const [state, , progress, time, rows] = row.cells;
  row.toggleAttribute("aria-selected", job.id === shown?.id);
  state.firstChild.dataset.state = shownState(job);
  say(state.firstChild, shownState(job));
  const [done, all, again] = totals(job);
  say(progress, all ? `${done === all ? all : `${done} of ${all}`}${again ? `, ${again} again` : ""}` : "");
  say(time, span(job.elapsed_ms / 1000));
  say(rows, job.rows === null ? "" : count(job.rows));
}

const oneLine = (text) => text.replace(/\s+/g, " ").trim();

function totals(job) {
  const sum = (of) => job.stages.reduce((sum, stage) => sum + of(stage), 0);
  return [sum((stage) => stage.done), sum((stage) => stage.tasks), sum((stage) => stage.reruns)];
}

/** About how long it still takes, in seconds, if its tasks go on as they did. */
function left(job) {
  const [done, all] = totals(job);
  return runs(job) && done && job.elapsed_ms > 1500 ? (job.elapsed_ms / 1000 / done) * (all - done) : undefined;
}

/** Shows one job in a panel. Its stages are a graph if those of its plan are given, and else a list. */
export function drawJob(panel, job, state, instead, planned = []) {
  if (!job?.stages) {
    const words = job ? job.message : instead;
    if (panel.dataset.job !== words) {
      panel.dataset.job = words;
      put(panel, el("p", { class: "quiet" }, words, !job && el("a", { href: "#sql" }, "SQL")));
    }
    return;
  }
  if (panel.dataset.job !== job.id || !panel.querySelector("canvas")) build(panel, job);
  const get = (name) => panel.querySelector(`[data-part="${name}"]`);
  const [done, all, again] = totals(job);
  const remaining = left(job);
  const running = job.stages.reduce((sum, stage) => sum + stage.running, 0);
  get("state").dataset.state = shownState(job);
  say(get("state"), shownState(job));
  get("cancel").hidden = !runs(job);
  const read = job.scanned_local_bytes + job.scanned_remote_bytes;
  const facts = [
    runs(job) ? `${count(done)} of ${plural(all, "task")}` : plural(all, "task"),
    runs(job) && running && `${count(running)} running`,
    again && `${again} run again`,
    job.takeovers && plural(job.takeovers, "takeover"),
    job.detached && "detached",
    job.priority && `priority ${job.priority}`,
    span(job.elapsed_ms / 1000),
    remaining !== undefined && `about ${span(remaining)} left`,
    job.rows !== null && plural(job.rows, "row"),
    read && `${bytes(read)} read, ${Math.round((job.scanned_local_bytes / read) * 100)}% where it lay`,
    job.fetched_bytes && `${bytes(job.fetched_bytes)} exchanged`,
    ...Object.entries(job.counters ?? {}).map(([name, sum]) => `${name}: ${count(sum)}`),
  ];
  say(get("facts"), facts.filter(Boolean).join(" · "));
  const error = get("error");
  error.hidden = !job.error;
  if (job.error) say(error, [job.error.message, job.error.hint].filter(Boolean).join(". "));
  drawWaits(get("waits"), job.waits ?? []);
  const now = job.submitted_ms + job.elapsed_ms;
  say(get("shown"), tasks.draw(panel.querySelector("canvas"), job, state.status.members, now));
  get("plan").hidden = !planned.length;
  get("stages").hidden = planned.length > 0;
  if (planned.length) plan.draw(get("plan"), planned);
  else keep(get("stages"), job.stages.map((stage, at) => ({ ...stage, at })), (stage) => stage.at, makeStage, updateStage);
  drawTold(get("told"), job, state, now);
}

function build(panel, job) {
  const cancel = () => ask(`/v1/jobs/${job.id}`, { method: "DELETE" }).catch(() => {});
  panel.dataset.job = job.id;
  panel.replaceChildren(
    el("div", { class: "bar" },
      el("span", { class: "state", "data-part": "state" }),
      el("a", { class: "code cut most", href: `#jobs/${job.id}`, title: job.title }, oneLine(job.title)),
      el("button", { "data-part": "cancel", onclick: cancel }, "Cancel")),
    el("p", { class: "quiet", "data-part": "facts" }),
    el("p", { class: "notice bad", "data-part": "error" }),
    el("ul", { class: "told", "data-part": "waits", "aria-label": "What the job waits for" }),
    el("canvas", { class: "tasks", role: "img", "aria-label": "Tasks over time, a row for each slot of a peer" }),
    el("p", { class: "quiet small", "data-part": "shown" }),
    el("ul", { class: "stages", "data-part": "stages", "aria-label": "Stages" }),
    el("div", { class: "plan", "data-part": "plan", role: "group", "aria-label": "Plan", tabindex: 0 }),
    el("ul", { class: "told", "data-part": "told", "aria-label": "What was slow or went wrong" }));
}

/** What a job waits for, the gravest first. Rows are kept by their place, as their words change with time. */
function drawWaits(list, waits) {
  const shown = waits.slice(0, WAITS_MAX).map((wait, at) => ({ ...wait, at }));
  const words = ({ message, hint }) => `waits for ${message}${hint ? ` (${hint})` : ""}`;
  keep(list, shown, (wait) => wait.at, () => el("li"), (item, wait) => say(item, words(wait)));
}

function makeStage(stage) {
  const chip = el("i", { class: `chip ${tasks.stageColour(stage.at)}` });
  return el("li", {}, chip, el("span", { class: "most" }, stage.title), meter(0), el("span", { class: "quiet number" }));
}

function updateStage(item, stage) {
  const [, , bar, words] = item.children;
  fill(bar, stage.tasks ? stage.done / stage.tasks : 0);
  say(words, `${stage.done}/${stage.tasks}${stage.reruns ? ` +${stage.reruns}` : ""}`);
}

/** In words: who died, what failed and why, and tasks that took far longer than others of their stage. */
function drawTold(list, job, state, now) {
  const told = tasks.attempts(job);
  const named = (id) => state.status.members.find((member) => member.id === id)?.name ?? id.slice(0, 8);
  const lines = told.deaths.map(({ peer, at }) => {
    const lost = told.attempts.filter((attempt) => attempt.peer === peer && (attempt.state === "lost" || attempt.state === "forgotten"));
    return `${named(peer)} was gone after ${span((at - job.submitted_ms) / 1000)}: what ${plural(lost.length, "task")} did there was lost, and done again where it was needed`;
  });
  for (const attempt of told.attempts.filter((attempt) => attempt.state === "failed").slice(0, LISTED_MAX)) {
    lines.push(`task ${attempt.id} on ${named(attempt.peer)} failed and was run again: ${attempt.error.message}`);
  }
  for (const attempt of stragglers(told.attempts, told.until ?? now).slice(0, LISTED_MAX)) {
    lines.push(`task ${attempt.id} on ${named(attempt.peer)} ${attempt.state === "running" ? "has taken" : "took"} ${span(attempt.took / 1000)}, most others of its stage ${span(attempt.usual / 1000)}`);
  }
  keep(list, lines, (line) => line, (line) => el("li", {}, line));
}

/** Tasks that took three times as long as half of their stage, and a second at least. */
function stragglers(attempts, now) {
  const stages = Map.groupBy(attempts, (attempt) => attempt.stage);
  const slow = [...stages.values()].flatMap((stage) => {
    const times = stage.filter((attempt) => attempt.ms !== undefined).map((attempt) => attempt.ms).sort((a, b) => a - b);
    if (times.length < 3) return [];
    const usual = times[times.length >> 1];
    const timed = stage.map((attempt) => ({ ...attempt, usual, took: attempt.ms ?? (attempt.state === "running" ? now - attempt.given : 0) }));
    return timed.filter(({ took }) => took > 1000 && took > 3 * usual);
  });
  return slow.sort((a, b) => b.took - a.took);
}
