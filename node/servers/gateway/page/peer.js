// The peer that the page asks, and where it goes on when that one is gone.

import { keyHeaders } from "./key.js";

/** What a peer refuses, with what it says to do. */
export class Refusal extends Error {
  constructor({ message, hint, kind }) {
    super(message);
    Object.assign(this, { hint, kind });
  }
}

/** Asks this page's peer; its answer, unless that is a refusal. */
async function send(path, options = {}) {
  const answer = await fetch(path, { ...options, headers: { "x-shoal": "1", ...keyHeaders(), ...options.headers } });
  if (answer.ok) return answer;
  const said = await answer.json().catch(() => undefined);
  throw new Refusal(said?.error ?? { message: `${answer.status} ${answer.statusText}`, hint: "" });
}

/** Asks this page's peer; the JSON that it answers. */
export async function ask(path, options = {}) {
  const answer = await send(path, options);
  return answer.status === 204 ? undefined : answer.json();
}

/** The last of the lines that a long answer has. */
export async function askLines(path) {
  const lines = (await (await send(path)).text()).trim().split("\n");
  const { report, error } = JSON.parse(lines.at(-1));
  if (error) throw new Refusal(error);
  return report;
}

/** How long the browser may take to begin saving a file, in ms. */
const SAVE_MS = 60_000;

/** Saves an answer as a file. A plain link could not carry the key. */
export async function save(path, name) {
  const href = URL.createObjectURL(await (await send(path)).blob());
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
}

/** How long another peer may take to say that it is there, in ms. */
const PROBE_MS = 2000;

/** Whether this page may be on another machine than its peer. */
export const isRemote = location.protocol === "https:";

/** Where a peer's page is: on this machine the same host name serves all of them. */
export const pageOf = (member) =>
  isRemote ? `${member.faces.https}/` : `${location.protocol}//${location.hostname}:${member.gateway.split(":").at(-1)}/`;

/** Peers whose pages this browser can reach: a gateway listens on its own machine only. */
export const reachable = (members) =>
  members.filter((member) => {
    const listens = isRemote ? member.faces?.https?.startsWith("https:") : member.gateway && member.pid !== null;
    return !member.self && listens && member.state !== "dead";
  });

/**
 * Goes on with another peer's page, taking `along` what is to be found again there. Gives `false`
 * where none answers.
 */
export async function goOn(members, along) {
  for (const member of reachable(members)) {
    try {
      // What it answers cannot be read from here, and need not be.
      const signal = AbortSignal.timeout(PROBE_MS);
      await fetch(`${pageOf(member)}page/icon.svg`, { mode: "no-cors", cache: "no-store", signal });
    } catch {
      continue;
    }
    // A tab's name goes with it from one port to another, and needs neither cookie nor address.
    window.name = JSON.stringify({ shoal: along });
    location.replace(pageOf(member) + location.hash);
    return true;
  }
  return false;
}

/** What the page of another peer has left for this one, once. */
export function broughtAlong() {
  const left = window.name;
  window.name = "";
  try {
    return JSON.parse(left).shoal;
  } catch {
    return undefined;
  }
}
