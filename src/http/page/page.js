// SPDX-License-Identifier: MIT
// page.js - polls api/status and draws it. keys.js adds what needs a token.
//
// Text from the server reaches the document only as text nodes. Each answer replaces the last, and
// without one everything current is shown as unknown.
"use strict";

const STATUS_EVERY_MS = 250;
const STATUS_TIMEOUT_MS = 2000;
const STALE_MS = 3000; // a sample, or a point of a chart, that is older is not current
const STRIP_MS = 10 * 60 * 1000;
const CHART_MS = 2 * 60 * 1000;

// ---- Helpers ----

const $ = (id) => document.getElementById(id);
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

function element(tag, className, ...children) {
  const made = document.createElement(tag);
  if (className) made.className = className;
  made.append(...children);
  return made;
}

const unknown = () => element("span", "muted", "unknown");

// Two nodes stand for the same thing if they have the same tag and attributes.
const identity = (node) => node.cloneNode(false).outerHTML ?? node.nodeName;

function reconcile(old, wanted) {
  if (old.isEqualNode(wanted)) return old;
  if (old instanceof Text) old.data = wanted.data;
  else reconcileChildren(old, [...wanted.childNodes]);
  return old;
}

function reconcileChildren(parent, wanted) {
  const unused = Map.groupBy([...parent.childNodes], identity);
  const nodes = wanted.map((node) => {
    const old = unused.get(identity(node))?.shift();
    return old ? reconcile(old, node) : node;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

// Touches only what differs, at any depth, so that selections, focus and scroll positions survive.
function fill(parent, ...children) {
  const focused = document.activeElement;
  reconcileChildren(parent, [...element("div", "", ...children).childNodes]);
  if (focused !== document.activeElement) focused?.focus({ preventScroll: true }); // its row has moved
}

function send(url, timeoutMs, token, options = {}) {
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  return fetch(url, { ...options, headers, signal: AbortSignal.timeout(timeoutMs) });
}

const number = (n) => n.toLocaleString("en", { maximumFractionDigits: n < 1 ? 2 : n < 10 ? 1 : 0 });
const clock = (ms) => new Date(ms).toLocaleTimeString("en-GB");

function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return `${number(bytes / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

function duration(ms) {
  const s = ms / 1000;
  if (s < 1) return "< 1 s";
  if (s < 120) return `${Math.floor(s)} s`;
  if (s < 7200) return `${Math.floor(s / 60)} min`;
  return s < 172800 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86400)} days`;
}

// ---- Status ----

function drawBanner(tone, verdict, reason) {
  $("banner").className = tone;
  fill($("mark"), { good: "✓", warn: "!", bad: "✕", unknown: "?" }[tone]);
  fill($("verdict"), verdict);
  fill($("reason"), reason);
  document.title = `${verdict} · raftfs`;
}

// A client knows of the members only through the one that it is connected to.
function drawClientHealth({ client, health, members }) {
  const down = members.filter(({ up }) => !up).map(({ name }) => name);
  const others = down.length ? ` ${down.join(", ")} ${down.length === 1 ? "is" : "are"} down.` : "";
  if (client.connected === null) drawBanner("bad", "Disconnected", health);
  else if (health !== "ok") drawBanner("warn", "Needs attention", health);
  else drawBanner("good", "Client healthy", `It follows its volume through ${client.connected}.${others}`);
}

function drawHealth({ state, node, error }) {
  if (!node) drawBanner("bad", "Mount unavailable", error);
  else if (node.client) drawClientHealth(node);
  else if (state === "no_quorum") drawBanner("bad", "No quorum", node.health);
  else if (state === "no_leader") drawBanner("warn", "No leader", node.health === "ok" ? "An election is due." : node.health);
  else if (node.health !== "ok") drawBanner("warn", "Needs attention", node.health);
  else drawBanner("good", "Healthy", `${node.leader} leads, and every member is reachable.`);
}

const logIndex = (n) => element("span", "unbroken", number(n)); // long after a restore

const MEMBER_FACTS = {
  Leader: (node) => node.leader ?? "none",
  Term: (node) => number(node.term),
  "Voters up": (node) => `${node.voters_up} of ${node.voters}`,
  "Clients here": (_, clients) => (clients === null ? unknown() : number(clients)),
  "Commit index": (node) => logIndex(node.commit_index),
  Keys: (node) => number(node.keys),
  Content: (node) => size(node.bytes),
};

const CLIENT_FACTS = {
  "Connected to": ({ client }) => client.connected ?? "none",
  "Replica's age": ({ client }) => (client.age_ms === null ? unknown() : duration(client.age_ms)),
  Access: ({ client }) => ({ ro: "read-only", rw: "read-write" })[client.credential] ?? unknown(),
  Consistency: ({ client }) => client.consistency,
  "Log index": (node) => logIndex(node.applied_index),
  Keys: MEMBER_FACTS.Keys,
  Content: MEMBER_FACTS.Content,
};

function drawFacts(facts, node, clients) {
  fill($("facts"), ...Object.entries(facts).map(([name, value]) =>
    element("div", "", element("dt", "", name), element("dd", "", node ? value(node, clients) : unknown()))));
}

function versionText(version) {
  const [release, ...commit] = version.split(" ");
  return element("span", "", `${release} `, element("small", "", commit.join(" ")));
}

function diskText({ free_bytes: free, total_bytes: total }) {
  return element("span", "", `${size(free)} `, element("small", "", `of ${size(total)}`));
}

const HOLDS_LEVEL = { max_level: "has max_level set", version: "runs an older release", down: "is down" };

function drawLevel(node) {
  const holders = node?.level_held_by.map(({ name, reason }) => `${name} ${HOLDS_LEVEL[reason] ?? reason}`) ?? [];
  $("level").hidden = !holders.length;
  fill($("level"), holders.length ? `The feature level is held at ${node.feature_level}: ${holders.join(", ")}.` : "");
}

function memberRow(member, self, current) {
  const name = [element("strong", "", member.name), self ? element("span", "muted self", " this node") : "",
    element("small", "", member.address)];
  const leads = member.role === "leader";
  const cells = !current ? Array.from({ length: 5 }, unknown) : [
    element("span", leads ? "pill leader" : "pill unknown", leads ? "★ leader" : member.role),
    element("span", member.up ? "state good" : "state bad", member.up ? "● up" : "✕ down"),
    member.lag === null ? unknown() : number(member.lag),
    member.version === null ? unknown() : versionText(member.version),
    member.disk === null ? unknown() : diskText(member.disk),
  ];
  return element("tr", "", element("td", "", ...name), ...cells.map((cell) => element("td", "", cell)));
}

let lastNode = null; // its members are still listed, as unknown, while there is no current one

function drawNode(node, clients) {
  lastNode = node ?? lastNode;
  document.body.classList.toggle("stale", !node);
  document.body.classList.toggle("client", Boolean(lastNode?.client));
  drawFacts(lastNode?.client ? CLIENT_FACTS : MEMBER_FACTS, node, clients);
  drawLevel(node);
  if (!lastNode) return;
  const { id, cluster, members, client } = lastNode;
  const current = node !== null && client?.connected !== null;
  fill($("identity"), `cluster ${cluster}, as ${client ? "the client " : ""}${id} sees it`);
  fill($("members"), ...members.map((member) => memberRow(member, !client && member.name === id, current)));
  fill($("members-note"), !client ? "Lag is in log entries, as the leader sees it."
    : current ? `As ${client.connected} reports them.` : "Only a connected client knows their state.");
}

function periodText({ state, leader }) {
  return { leader: `★ ${leader} leads`, no_leader: "! No leader", no_quorum: "✕ Quorum lost",
    unavailable: "? Mount unavailable" }[state];
}

let starts = []; // of the periods, by this browser's clock; kept so that they do not jitter

function drawTimeline(timeline) {
  const now = Date.now();
  starts = timeline.map(({ age_ms }, i) => Math.abs(now - age_ms - starts[i]) < 1000 ? starts[i] : now - age_ms);
  const span = Math.min(timeline[0].age_ms, STRIP_MS);
  const bars = [], rows = [];
  const names = lastNode?.members.map(({ name }) => name) ?? [];
  timeline.forEach((period, i) => {
    const endAge = timeline[i + 1]?.age_ms ?? 0;
    const tone = period.leader === null ? period.state : `leader hue${names.indexOf(period.leader) % 3}`;
    if (endAge <= span) {
      const bar = element("div", tone, period.leader ?? "");
      bar.style.flexGrow = Math.min(period.age_ms, span) - endAge + 1;
      bars.push(bar);
    }
    rows.unshift(element("li", "",
      element("span", "muted", clock(starts[i])),
      element("span", `grow state ${tone}`, periodText(period)),
      element("span", "", period.term === null ? "" : `term ${period.term}`),
      element("span", "muted length", duration(period.age_ms - endAge))));
  });
  fill($("strip"), ...bars);
  fill($("strip-start"), `${duration(Math.max(span, 1000))} ago`);
  fill($("timeline"), ...rows);
}

// A gap in the samples is a gap in the line, not a zero.
function drawChart(card, points, field, unit) {
  const known = points.filter((point) => point[field] !== null && point.age_ms <= CHART_MS);
  const most = Math.max(0, ...known.map((point) => point[field]));
  const step = 10 ** Math.floor(Math.log10(most || 1));
  const top = step * [1, 2, 3, 4, 6, 8, 10].find((k) => k * step >= most);
  const runs = [];
  known.forEach((point, i) => {
    if (i === 0 || known[i - 1].age_ms - point.age_ms > 1800) runs.push([]);
    runs.at(-1).push([600 * (1 - point.age_ms / CHART_MS), 99 - 98 * point[field] / top]);
  });
  const line = (run) => `M${run.join("L")}h0`;
  const area = (run) => `${line(run)}V100H${run[0][0]}Z`;
  card.querySelector(".line").setAttribute("d", runs.map(line).join(""));
  card.querySelector(".area").setAttribute("d", runs.map(area).join(""));
  fill(card.querySelector(".chart span"), known.length ? `${number(top)} ${unit}` : "");
}

function drawFigure(card, figure, detail) {
  fill(card.querySelector(".figure strong"), figure);
  fill(card.querySelector(".figure > span"), detail);
}

function drawFigures(point) {
  if (!point) {
    drawFigure($("rate"), unknown(), "");
    drawFigure($("latency"), unknown(), "");
    return;
  }
  drawFigure($("rate"), number(point.entries_per_s), `log entries in the cluster; ${number(point.changes_per_s)} through this node`);
  if (point.mean_ms === null) {
    drawFigure($("latency"), element("span", "muted", "–"), "no writes through this node just now");
    return;
  }
  const tail = point.p99_ms === null ? "" : `; 99% within ${number(point.p99_ms)} ms`;
  drawFigure($("latency"), `${number(point.mean_ms)} ms`, `mean on this node${tail}`);
}

function drawStatus(status) {
  const latest = status.writes.at(-1);
  drawHealth(status);
  drawNode(status.node, status.clients);
  drawTimeline(status.timeline);
  drawChart($("rate"), status.writes, "entries_per_s", "per second");
  drawChart($("latency"), status.writes, "mean_ms", "ms");
  drawFigures(status.state === "leader" && latest?.age_ms < STALE_MS ? latest : null);
}

function drawLost(since) {
  const when = since ? ` since ${clock(since)}` : "";
  drawBanner("unknown", "Connection lost", `No current answer from raftfs-http${when}, so the cluster's state is unknown. Retrying.`);
  drawNode(null);
  drawFigures(null);
}

async function followStatus() {
  for (let answered = null; ; await sleep(STATUS_EVERY_MS)) {
    try {
      const status = await (await send("api/status", STATUS_TIMEOUT_MS)).json();
      if (status.node && status.age_ms > STALE_MS) throw new Error("stale");
      drawStatus(status);
      answered = Date.now();
    } catch {
      drawLost(answered);
    }
  }
}

drawNode(null);
followStatus();
