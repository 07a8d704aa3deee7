// A job's tasks over time: a row a slot, a colour a stage.

import { colour, count, paper, span, steps, tip } from "./words.js";

const COLOURS = 8;
/** Heights in pixels: of a slot's row, at most and at least, of a peer's at least, and of all rows. */
const [ROW_MAX, ROW_MIN, FLAT_MIN, ALL_MAX] = [16, 4, 2, 520];
const AXIS = 18;

export const stageColour = (stage) => `stage-${stage % COLOURS}`;

/**
 * What the events of a job say of each attempt at a task. An attempt is `running`, `done`, `failed`,
 * `lost` with its peer, or `forgotten`: done, and its output lost with the peer that held it. `until`
 * is when the job ended, or when its log was full.
 */
export function attempts(job) {
  const all = new Map();
  const deaths = [];
  const events = job.events ?? [];
  const known = events.filter((event) => event.event === "finished").length;
  const isCut = known < job.stages.reduce((sum, stage) => sum + stage.done, 0);
  let until = isCut ? events.at(-1)?.at_ms : undefined;
  for (const event of events) {
    const attempt = all.get(event.attempt);
    if (event.event === "started") {
      const [stage, task, number] = event.attempt.split(/[.#]/).map(Number);
      all.set(event.attempt, { id: event.attempt, stage, task, number, peer: event.peer, given: event.at_ms, state: "running" });
    } else if (event.event === "finished" && attempt) {
      Object.assign(attempt, { end: event.at_ms, ms: event.elapsed_ms, rows: event.rows, state: "done" });
    } else if (event.event === "attempt_failed" && attempt) {
      Object.assign(attempt, { end: event.at_ms, state: "failed", error: event.error });
    } else if (event.event === "peer_lost") {
      deaths.push({ peer: event.peer, at: event.at_ms });
      for (const id of event.running) Object.assign(all.get(id) ?? {}, { end: event.at_ms, state: "lost" });
      for (const id of event.outputs) Object.assign(all.get(id) ?? {}, { state: "forgotten" });
    } else if (event.event === "ended") until = event.at_ms;
  }
  return { attempts: [...all.values()], deaths, until, isCut };
}

/**
 * Gives each attempt the first slot of its peer that is free when it begins. A finished one began
 * as long before its end as it took; before that it waited. Of those that still run, as many as the
 * peer has slots are shown, and the others wait.
 */
export function slots(told, members, now) {
  const peers = new Map();
  for (const attempt of told.attempts) {
    const end = attempt.end ?? told.until ?? now;
    const begin = attempt.ms === undefined ? attempt.given : Math.max(attempt.given, attempt.end - attempt.ms);
    const peer = peers.get(attempt.peer) ?? { id: attempt.peer, bars: [], lanes: [], waiting: 0 };
    peers.set(attempt.peer, peer.bars.push({ ...attempt, begin, end }) && peer);
  }
  const byId = new Map(members.map((member) => [member.id, member]));
  for (const peer of peers.values()) {
    const member = byId.get(peer.id);
    peer.name = member?.name ?? peer.id.slice(0, 8);
    peer.bars.sort((a, b) => a.begin - b.begin || a.stage - b.stage || a.task - b.task);
    for (const bar of peer.bars) {
      // Times are rounded to milliseconds.
      let lane = peer.lanes.findIndex((free) => free <= bar.begin + 2);
      if (lane < 0) lane = peer.lanes.length;
      if (bar.state === "running" && member?.slots && lane >= member.slots) {
        [bar.waits, peer.waiting] = [true, peer.waiting + 1];
        continue;
      }
      [bar.lane, peer.lanes[lane]] = [lane, bar.end];
    }
    peer.bars = peer.bars.filter((bar) => !bar.waits);
    peer.death = told.deaths.find((death) => death.peer === peer.id)?.at;
  }
  return [...peers.values()].sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
}

/**
 * Draws a job's tasks, and says of each under the pointer what it is. Gives in words which peers are
 * shown if there is no room for all.
 */
export function draw(canvas, job, members, now) {
  const told = attempts(job);
  const all = slots(told, members, now);
  const isFlat = !fits(all);
  const rows = isFlat ? telling(all.map(flat)) : all;
  // Of a job with thousands of tasks, the log may be full before one of them ends.
  canvas.hidden = !rows.length || (told.isCut && !told.attempts.some((attempt) => attempt.end));
  if (canvas.hidden) return rows.length ? "The job has more tasks than its log has room for." : "";
  const lanes = rows.reduce((sum, peer) => sum + height(peer), 0);
  const gap = lanes * (ROW_MIN + 5) > ALL_MAX ? 1 : 5;
  const row = Math.max(isFlat ? FLAT_MIN : ROW_MIN, Math.min(ROW_MAX, Math.floor((ALL_MAX - gap * rows.length) / lanes)));
  const [context, width] = paper(canvas, lanes * row + gap * rows.length + AXIS);
  const left = row >= 10 || gap > 1 ? Math.min(110, width * 0.22) : 0;
  const from = job.submitted_ms;
  const to = Math.max(told.until ?? now, from + 1);
  const x = (at) => left + ((at - from) / (to - from)) * (width - left);
  context.font = "12px system-ui, sans-serif";
  const boxes = [];
  let y = 0;
  for (const peer of rows) {
    const high = height(peer) * row;
    context.fillStyle = colour("lane");
    context.fillRect(left, y, width - left, high);
    if (left) {
      context.fillStyle = colour(peer.death ? "bad" : "quiet");
      context.fillText(peer.name, 0, y + high / 2 + 4, left - 8);
    }
    for (const bar of peer.bars) {
      const box = [x(bar.begin), y + bar.lane * row, Math.max(x(bar.end) - x(bar.begin) - 0.5, 1.5), row > 4 ? row - 1 : row];
      paint(context, bar, box);
      boxes.push([bar, peer, ...box]);
    }
    if (peer.death) dead(context, x(peer.death), y, width, high);
    y += high + gap;
  }
  axis(context, left, width, y + 12, to - from);
  canvas.onpointermove = (event) => {
    const [at, down] = [event.offsetX, event.offsetY];
    const hit = boxes.findLast(([, , bx, by, bw, bh]) => at >= bx - 1 && at <= bx + bw + 1 && down >= by && down <= by + bh);
    tip(event, hit && words(hit[0], hit[1], job));
  };
  canvas.onpointerleave = (event) => tip(event);
  return [
    told.isCut && `the first ${count(told.attempts.length)} tasks`,
    isFlat && "a row for each peer",
    rows.length < all.length && `${rows.length} of ${count(all.length)} peers: those where something failed, and the last to end`,
  ].filter(Boolean).join(", ");
}

const height = (peer) => Math.max(peer.lanes.length, 1);

const fits = (peers) => peers.reduce((sum, peer) => sum + height(peer) * ROW_MIN + 1, 0) <= ALL_MAX;

/** All slots of a peer in one row, where their bars lie over each other. */
const flat = (peer) => ({ ...peer, lanes: [0], bars: peer.bars.map((bar) => ({ ...bar, lane: 0, isFlat: true })) });

/** As many peers as there is room for: first where something went wrong, then who worked longest. */
function telling(all) {
  const wrong = (peer) => (peer.death ? 2 : peer.bars.some((bar) => bar.state === "failed") ? 1 : 0);
  const last = (peer) => Math.max(0, ...peer.bars.map((bar) => bar.end));
  const ranked = all.map((peer) => [peer, wrong(peer), last(peer)]).sort((a, b) => b[1] - a[1] || b[2] - a[2]);
  const shown = new Set(ranked.slice(0, ALL_MAX / (FLAT_MIN + 1)).map(([peer]) => peer));
  return all.filter((peer) => shown.has(peer));
}

function paint(context, bar, [x, y, width, height]) {
  const broken = bar.state === "failed" || bar.state === "lost";
  context.globalAlpha = (bar.state === "done" ? 1 : bar.state === "running" ? 0.65 : 0.35) * (bar.isFlat ? 0.5 : 1);
  context.fillStyle = colour(stageColour(bar.stage));
  context.fillRect(x, y, width, height);
  context.globalAlpha = 1;
  if (broken || bar.state === "forgotten") {
    context.strokeStyle = colour("bad");
    context.lineWidth = 1.5;
    context.strokeRect(x + 0.75, y + 0.75, Math.max(width - 1.5, 0.5), Math.max(height - 1.5, 0.5));
  }
  // What ran before, or was made before, and is run again.
  if (bar.number > 0) {
    context.fillStyle = colour("ink");
    context.fillRect(x, y, 3, height);
  }
}

function dead(context, x, y, width, height) {
  context.fillStyle = colour("bad");
  context.globalAlpha = 0.13;
  context.fillRect(x, y, width - x, height);
  context.globalAlpha = 1;
  context.fillRect(x - 1, y, 2, height);
  const text = "gone";
  const room = context.measureText(text).width + 10;
  if (height >= 12) context.fillText(text, x + room < width ? x + 5 : x - room + 5, y + height / 2 + 4);
}

function axis(context, left, width, y, ms) {
  context.fillStyle = colour("quiet");
  for (const at of steps(0, ms, Math.max(2, (width - left) / 110))) {
    const text = at ? span(at / 1000) : "0";
    const x = left + (at / ms) * (width - left);
    const room = context.measureText(text).width;
    if (x + room / 2 < width) context.fillText(text, at ? x - room / 2 : x, y);
  }
}

const STATES = {
  running: "runs",
  failed: "failed, and is run again",
  lost: "was lost with its peer, and is run again",
  forgotten: "done; its output was lost with its peer",
};

function words(bar, peer, job) {
  const took = bar.ms ?? bar.end - bar.begin;
  const waited = bar.begin - bar.given;
  return [
    `Stage ${bar.stage}, task ${bar.task}${bar.number ? `, attempt ${bar.number + 1}` : ""} on ${peer.name}`,
    job.stages[bar.stage]?.title,
    `${span(took / 1000)}${bar.rows === undefined ? "" : `, ${count(bar.rows)} rows`}${waited > 5 ? `, after waiting ${span(waited / 1000)}` : ""}`,
    STATES[bar.state],
    bar.error?.message,
  ];
}
