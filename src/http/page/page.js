// SPDX-License-Identifier: MIT
// page.js - polls api/status and draws it; with a token, also api/changes and api/keys.
//
// Text from the server reaches the document only as text nodes. Each answer replaces the last, and
// without one everything current is shown as unknown.
"use strict";

const STATUS_EVERY_MS = 250;
const STATUS_TIMEOUT_MS = 2000;
const CHANGES_EVERY_MS = 500;
const KEYS_TIMEOUT_MS = 10000;
const STALE_MS = 3000; // a sample, or a point of a chart, that is older is not current
const STRIP_MS = 10 * 60 * 1000;
const CHART_MS = 2 * 60 * 1000;
const CHANGES_KEPT = 200;
const DUMP_BYTES = 4096;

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

// Touches only what differs, so that selections, focus and scroll positions survive.
function fill(parent, ...children) {
  const wanted = element("div", "", ...children);
  const nodes = [...wanted.childNodes];
  nodes.forEach((node, i) => {
    const old = parent.childNodes[i];
    if (!old) parent.append(node);
    else if (!old.isEqualNode(node)) old.replaceWith(node);
  });
  while (parent.childNodes.length > nodes.length) parent.lastChild.remove();
}

function get(url, timeoutMs, token) {
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  return fetch(url, { headers, signal: AbortSignal.timeout(timeoutMs) });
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

function drawHealth({ state, node, error }) {
  if (!node) drawBanner("bad", "Mount unavailable", error);
  else if (state === "no_quorum") drawBanner("bad", "No quorum", node.health);
  else if (state === "no_leader") drawBanner("warn", "No leader", node.health === "ok" ? "An election is due." : node.health);
  else if (node.health !== "ok") drawBanner("warn", "Needs attention", node.health);
  else drawBanner("good", "Healthy", `${node.leader} leads, and every member is reachable.`);
}

function drawFacts(node) {
  const facts = {
    Leader: () => node.leader ?? "none",
    Term: () => number(node.term),
    "Voters up": () => `${node.voters_up} of ${node.voters}`,
    "Commit index": () => number(node.commit_index),
    Keys: () => number(node.keys),
    Content: () => size(node.bytes),
  };
  fill($("facts"), ...Object.entries(facts).map(([name, value]) =>
    element("div", "", element("dt", "", name), element("dd", "", node ? value() : unknown()))));
}

function versionText(version) {
  const [release, ...commit] = version.split(" ");
  return element("span", "", `${release} `, element("small", "", commit.join(" ")));
}

function memberRow(member, self, current) {
  const name = [element("strong", "", member.name), self ? element("span", "muted self", " this node") : "",
    element("small", "", member.address)];
  const leads = member.role === "leader";
  const cells = !current ? [unknown(), unknown(), unknown(), unknown()] : [
    element("span", leads ? "pill leader" : "pill unknown", leads ? "★ leader" : member.role),
    element("span", member.up ? "state good" : "state bad", member.up ? "● up" : "✕ down"),
    member.lag === null ? unknown() : number(member.lag),
    member.version === null ? unknown() : versionText(member.version),
  ];
  return element("tr", "", element("td", "", ...name), ...cells.map((cell) => element("td", "", cell)));
}

let lastNode = null; // its members are still listed, as unknown, while there is no current one

function drawNode(node) {
  lastNode = node ?? lastNode;
  document.body.classList.toggle("stale", !node);
  drawFacts(node);
  if (!lastNode) return;
  const { id, cluster, members } = lastNode;
  fill($("identity"), `cluster ${cluster}, as ${id} sees it`);
  fill($("members"), ...members.map((member) => memberRow(member, member.name === id, node !== null)));
  fill($("members-note"), "Lag is in log entries, as the leader sees it.");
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
  drawNode(status.node);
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
      const status = await (await get("api/status", STATUS_TIMEOUT_MS)).json();
      if (status.node && status.age_ms > STALE_MS) throw new Error("stale");
      drawStatus(status);
      answered = Date.now();
    } catch {
      drawLost(answered);
    }
  }
}

// ---- Keys ----

// Null without a token. Answers that arrive for an earlier session are dropped.
let session = null;

const within = (key, prefix) => prefix === "" || key === prefix || key.startsWith(`${prefix}/`);
const join = (dir, name) => (dir ? `${dir}/${name}` : name);

// The server writes bytes that are not plain text as \ooo.
function keyUrl(key) {
  const encode = (part) => part[0] === "\\"
    ? `%${parseInt(part.slice(1), 8).toString(16).padStart(2, "0")}` : encodeURIComponent(part);
  return `api/keys/${key.replace(/\\[0-7]{3}|[^\\/]+/g, encode)}`;
}

// Resolves to { data } or { error, status }.
async function ask(url, token) {
  try {
    const response = await get(url, KEYS_TIMEOUT_MS, token);
    return response.ok ? { data: await response.json() } : { error: await response.text(), status: response.status };
  } catch {
    return { error: "No answer from raftfs-http." };
  }
}

function keyButton(key, text, className = "") {
  if (!within(key, session.prefix)) return element("span", `key ${className}`, text);
  const button = element("button", `key ${className}`, text);
  button.dataset.key = key;
  return button;
}

function drawCrumbs(key) {
  const names = key ? key.split("/") : [];
  fill($("crumbs"), keyButton("", "root"), ...names.flatMap((name, i) =>
    [element("span", "muted", "/"), keyButton(names.slice(0, i + 1).join("/"), name)]));
}

function directoryView({ key, entries, truncated }) {
  const rows = entries.map(({ name, type }) => element("li", "",
    keyButton(join(key, name), type === "directory" ? `${name}/` : name, "grow"), element("span", "muted", type)));
  const note = truncated ? `Only ${number(entries.length)} of its entries are shown.` : entries.length ? "" : "Empty.";
  return [element("ol", "rows", ...rows), element("p", "note", note)];
}

function fileView({ size: bytes, mtime, revision, encoding, value }) {
  const about = `${size(bytes)} · revision ${revision ?? "unknown"} · changed ${new Date(mtime * 1000).toLocaleString("sv")}`;
  if (value === null) return [element("p", "note", `${about} · too large to show`)];
  if (encoding === "utf-8") return [element("p", "note", about), element("pre", "", value)];
  const hex = [...atob(value).slice(0, DUMP_BYTES)].map((c) => c.charCodeAt(0).toString(16).padStart(2, "0"));
  const part = bytes > DUMP_BYTES ? `, the first ${size(DUMP_BYTES)}` : "";
  return [element("p", "note", `${about} · binary${part}`), element("pre", "", hex.join(" "))];
}

function view(data) {
  if (data.type === "directory") return directoryView(data);
  if (data.type === "file") return fileView(data);
  return [element("p", "note", data.type === "symlink" ? "A symbolic link; it is not followed."
    : "A FIFO, socket or device; it is not opened.")];
}

async function showKey(key) {
  const own = session, turn = ++own.turn;
  if (key !== own.key) fill($("content"), element("p", "note", "Reading…"));
  own.key = key;
  own.outdated = false;
  own.reading = true;
  drawCrumbs(key);
  const { data, error, status } = await ask(keyUrl(key), own.token);
  if (session !== own || own.turn !== turn) return;
  own.reading = false;
  if (!data && !(status < 500)) own.outdated = true;
  fill($("content"), ...(data ? view(data) : [element("p", "error", error)]));
}

// ---- Changes ----

function changeRow({ index, kind, node, key, directory }) {
  const tone = { create: "good", delete: "bad", modify: "leader" }[kind] ?? "unknown";
  const row = element("li", "", element("span", "muted", clock(Date.now())),
    element("span", `pill ${tone}`, kind.replace("_", " ")),
    keyButton(key, directory ? `${key}/` : key, "grow"), element("span", "muted", node ?? ""));
  row.title = `log index ${index}`;
  return row;
}

function drawChanges({ changes, missed }) {
  const list = $("changes");
  if (missed) list.prepend(element("li", "muted", "Some changes may be missing here."));
  list.prepend(...changes.slice(-CHANGES_KEPT).reverse().map(changeRow));
  while (list.children.length > CHANGES_KEPT) list.lastChild.remove();
}

const affects = (changed, shown) => within(shown, changed) || changed.split("/").slice(0, -1).join("/") === shown;

async function followChanges(own) {
  for (let next = null; session === own; await sleep(CHANGES_EVERY_MS)) {
    const { data, error, status } = await ask(next ? `api/changes?from=${next}` : "api/changes", own.token);
    if (session !== own) return;
    if (status === 403) return logout(error);
    fill($("feed-note"), data ? "As this node applies them, newest first." : element("span", "error", `Not current: ${error}`));
    // The key is read again once the first cursor is known, so that no change falls in between.
    if (!data || !next || data.missed || data.changes.some(({ key }) => affects(key, own.key))) own.outdated = true;
    if (data) {
      next = data.next;
      drawChanges(data);
    }
    if (own.outdated && !own.reading) showKey(own.key);
  }
}

// ---- The token ----

function showPanels() {
  $("locked").hidden = session !== null;
  $("browser").hidden = $("feed").hidden = session === null;
  for (const id of ["crumbs", "content", "changes", "feed-note", "login-error"]) fill($(id));
}

function logout(reason = "") {
  session = null;
  sessionStorage.removeItem("token");
  showPanels();
  fill($("login-error"), reason);
}

async function login(token) {
  const { data, error } = /^[!-~]+$/.test(token) ? await ask("api/token", token) : { error: "unknown token" };
  if (!data) return logout(error);
  session = { token, prefix: data.prefix, key: data.prefix, turn: 0, outdated: true, reading: false };
  sessionStorage.setItem("token", token);
  showPanels();
  followChanges(session);
}

// A fragment is never sent to a server. It is taken out of the address bar at once.
function tokenFromAddress() {
  const token = /^#token=(.+)/.exec(location.hash)?.[1];
  if (!token) return null;
  history.replaceState(null, "", location.pathname);
  return token.replace(/%([0-7][0-9a-f])/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}

function resume() {
  const token = tokenFromAddress() ?? sessionStorage.getItem("token");
  if (token) login(token);
}

$("login").addEventListener("submit", (event) => {
  event.preventDefault();
  login($("token").value.trim());
  $("token").value = "";
});
$("logout").addEventListener("click", () => logout());
document.addEventListener("click", ({ target }) => {
  if (target.dataset?.key !== undefined) showKey(target.dataset.key);
});
addEventListener("hashchange", resume);

drawNode(null);
followStatus();
resume();
