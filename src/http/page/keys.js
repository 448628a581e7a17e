// SPDX-License-Identifier: MIT
// keys.js - what needs a token: the browser of api/keys, and the lists of changes and volumes. It
// uses page.js's helpers, and offers the actions that editor.js carries out.
"use strict";

const CHANGES_EVERY_MS = 500;
const REREAD_EVERY_MS = 3000; // no event reports a volume's use, a lock's holder or an outage
const KEYS_TIMEOUT_MS = 10000;
const LOGIN_RETRY_MS = 1000;
const CHANGES_KEPT = 200;
const DUMP_BYTES = 4096;
const EDITED_BYTES = 512 * 1024; // the most that v1/kv takes

// ---- Keys ----

// Null without a token. Answers that arrive for an earlier session are dropped.
let session = null;

const within = (key, prefix) => prefix === "" || key === prefix || key.startsWith(`${prefix}/`);
const join = (dir, name) => (dir ? `${dir}/${name}` : name);
const parentOf = (path) => path.split("/").slice(0, -1).join("/");

// The server writes bytes that are not plain text as \ooo.
function encodeKey(key) {
  const encode = (part) => part[0] === "\\"
    ? `%${parseInt(part.slice(1), 8).toString(16).padStart(2, "0")}` : encodeURIComponent(part);
  return key.replace(/\\[0-7]{3}|[^\\/]+/g, encode);
}

// Resolves to { data } or { error, status }. There is no status without an answer of raftfs-http's
// own. An error in HTML is a proxy's, and says nothing about the key or the token.
async function ask(url, token, options) {
  try {
    const response = await send(url, KEYS_TIMEOUT_MS, token, options);
    const { ok, status, headers } = response;
    if (ok) return { data: await response.json() };
    if (headers.get("Content-Type")?.startsWith("text/html")) return { error: `No answer from raftfs-http (HTTP ${status}).` };
    return { error: (await response.text()).trim() || `HTTP ${status}.`, status };
  } catch {
    return { error: "No answer from raftfs-http." };
  }
}

const isTransient = ({ error, status }) => Boolean(error) && (!status || status === 429 || status >= 500);

// By its key, fill() finds a row again wherever it has moved.
function keyRow(key, ...cells) {
  const row = element("li", "", ...cells);
  row.dataset.row = key;
  return row;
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

const dateAndTime = (seconds) => new Date(seconds * 1000).toLocaleString("sv");

function entryRow(directory, { name, type, size: bytes, mtime }) {
  const key = join(directory, name);
  return keyRow(key, keyButton(key, type === "directory" ? `${name}/` : name, "grow"),
    element("span", "muted", bytes === null ? type : size(bytes)),
    element("span", "muted changed", mtime === null ? "" : dateAndTime(mtime)));
}

function directoryView({ key, entries, truncated }) {
  const filter = entries.length ? $("filter").value.trim().toLowerCase() : "";
  const shown = entries.filter(({ name }) => name.toLowerCase().includes(filter));
  const notes = [!entries.length && "Empty.", filter && `${number(shown.length)} of ${number(entries.length)} names match.`,
    truncated && `Only ${number(entries.length)} of its entries are ${filter ? "searched" : "shown"}.`];
  return [element("ol", "rows", ...shown.map((entry) => entryRow(key, entry))),
    element("p", "note", notes.filter(Boolean).join(" "))];
}

function fileView({ size: bytes, mtime, revision, encoding, value }) {
  const about = `${size(bytes)} · revision ${revision ?? "unknown"} · changed ${dateAndTime(mtime)}`;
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

// Outside the token's prefix, no part of the path leads back to it.
function errorView(key, error) {
  const { prefix } = session;
  const back = within(key, prefix) ? [] : [element("p", "note", "This token can read ", keyButton(prefix, prefix), ".")];
  return [element("p", "error", error), ...back];
}

// A text area turns each line ending into LF, so only a value with one kind can be restored.
const lineEnding = (text) => (!text.includes("\r") ? "\n" : /\r(?!\n)|(?<!\r)\n/.test(text) ? null : "\r\n");

// "" if the file can be edited.
function whyNotEditable({ size: bytes, encoding, value }) {
  if (bytes > EDITED_BYTES) return `Values over ${size(EDITED_BYTES)} are not editable here.`;
  if (encoding !== "utf-8") return "Binary values are not editable here.";
  return lineEnding(value) ? "" : "Values with mixed line endings are not editable here.";
}

function actionButton(action, text) {
  const button = element("button", "plain", text);
  button.dataset.action = action;
  return button;
}

function actions(data) {
  if (!session.writes || data.stale || lastNode?.client?.credential === "ro") return [];
  if (data.type === "directory") return [actionButton("create", "New key")];
  if (!data.consul?.key || data.revision === null) return [];
  const why = whyNotEditable(data);
  return [why ? element("span", "note", why) : actionButton("edit", "Edit"), actionButton("delete", "Delete")];
}

function usage(used, quota, text) {
  const meter = element("meter", "");
  Object.assign(meter, { max: quota, high: quota * 0.9, optimum: 0, value: used });
  meter.setAttribute("aria-hidden", "true");
  return element("span", "", meter, text);
}

function volumeView({ bytes, quota, files, max_files: most }) {
  return [usage(bytes, quota, `Volume: ${size(bytes)} of ${size(quota)}`),
    usage(files, most, `${number(files)} of ${number(most)} files`)];
}

// The attribute alone may be a copy, or of a session that is due: v1/kv decides.
async function readHolder({ consul }, token) {
  if (!consul?.key || !consul.has_session) return "";
  const entry = await ask(`v1/kv/${encodeKey(consul.key)}`, token);
  if (!entry.data) return entry.status === 404 ? "" : `Its lock's holder is unknown: ${entry.error}`;
  const id = entry.data[0].Session;
  if (!id) return "";
  const info = (await ask(`v1/session/info/${id}`, token)).data?.[0]; // another token's may be hidden
  const about = [info?.Name && `“${info.Name}”`, info?.Node && `on ${info.Node}`, info?.TTL && `(TTL ${info.TTL})`];
  return ["Locked by the session", id, ...about.filter(Boolean)].join(" "); // no name can reorder the ID
}

function drawKey(content, data, holder = "") {
  session.shown = data;
  $("filter").hidden = !data?.entries?.length;
  fill($("stale"), ...(data?.stale ? ["Possibly stale: this is read from this node's replica, since the cluster does not answer."] : []));
  fill($("content"), ...content);
  fill($("volume"), ...(data?.volume ? volumeView(data.volume) : []));
  fill($("holder"), ...(holder ? [holder] : []));
  fill($("actions"), ...(data ? actions(data) : []));
}

// Without a quorum it reads this node's replica, and marks the answer as stale.
async function readKey(key, token) {
  const url = `api/keys/${encodeKey(key)}?details`;
  const answer = await ask(url, token);
  if (!isTransient(answer)) return answer;
  const { data, status } = await ask(`${url}&stale`, token);
  if (status === 404) return { ...answer, error: "This node's replica has no such key, but it may be stale: the cluster does not answer." };
  return data ? { data: { ...data, stale: true } } : answer;
}

// The filter and the scroll position that each directory had when it was left.
const places = new Map();
const listing = () => $("content").querySelector(".rows");

function rememberPlace() {
  if (listing()) places.set(session.key, { filter: $("filter").value, top: listing().scrollTop });
}

// The user has asked for this key. The card comes into view, and the focus stays in it.
function arrive(key, from) {
  const crumb = $("crumbs").lastChild;
  if (document.activeElement !== crumb) return; // the user has moved on
  $("browser").scrollIntoView({ block: "nearest" });
  const rows = from === key ? [] : [...$("content").querySelectorAll(".rows button")];
  (rows.find((row) => within(from, row.dataset.key)) ?? crumb).focus();
}

async function refreshKey() {
  const own = session, { key } = own, turn = ++own.turn;
  own.outdated = false;
  own.reading = true;
  const answer = await readKey(key, own.token), { data, error, status } = answer;
  const holder = data && !data.stale ? await readHolder(data, own.token) : "";
  if (session !== own || own.turn !== turn) return;
  own.reading = false;
  own.rereadAt = Date.now() + REREAD_EVERY_MS;
  own.polls = Boolean(data?.volume || data?.stale || holder);
  if (isTransient(answer)) own.outdated = true;
  if (isTransient(answer) && own.shown) return fill($("stale"), `Not current: ${error}`);
  // A token's own prefix may not exist yet, and there is no directory above it to start from.
  const absent = status === 404 && key === own.prefix ? { key, type: "directory" } : undefined;
  const isFirst = !listing();
  drawKey(data ? view(data) : errorView(key, error), data ?? absent, holder);
  if (isFirst && listing()) listing().scrollTop = places.get(key)?.top ?? 0;
  if (own.cameFrom !== null) arrive(key, own.cameFrom);
  own.cameFrom = null;
}

// The caller has it read.
function selectKey(key, takesFocus) {
  session.cameFrom = takesFocus ? session.key ?? key : null;
  if (key !== session.key) {
    rememberPlace();
    session.key = key;
    $("filter").value = places.get(key)?.filter ?? "";
    drawKey([element("p", "note", "Reading…")]);
    drawCrumbs(key);
  }
  if (!takesFocus) return;
  $("crumbs").lastChild.tabIndex = 0; // outside the token's prefix it is no button
  $("crumbs").lastChild.focus();
}

function showKey(key) {
  selectKey(key, true);
  refreshKey();
}

// ---- The address: #/KEY ----

// In a typed address, a % or a backslash that starts no escape stands for itself. The server escapes
// only control characters, the backslash and bytes above ASCII, so \056 cannot become a dot in a URL.
const BARE_PERCENT = /%(?![0-9a-f]{2})/gi;
const BARE_BACKSLASH = /\\(?!0[0-3][0-7]|134|177|[23][0-7]{2})/g;

function keyFromAddress(prefix) {
  try {
    const typed = /^#\/(.*?)\/?$/.exec(location.hash)[1].replace(BARE_PERCENT, "%25");
    const names = decodeURIComponent(typed).replace(BARE_BACKSLASH, "\\134").split("/");
    return names.some((name) => ["", ".", ".."].includes(name)) ? prefix : names.join("/");
  } catch {
    return prefix; // it names no key, or is badly encoded
  }
}

const addressOf = (key) => `#/${key.split("/").map(encodeURIComponent).join("/")}`;

function goTo(key) {
  if (key !== session.key) history.pushState(null, "", addressOf(key));
  showKey(key);
}

// ---- Changes ----

function moment(ms) {
  const day = new Date(ms).toLocaleDateString("sv-SE"); // as in ISO 8601
  return day === new Date().toLocaleDateString("sv-SE") ? clock(ms) : `${day} ${clock(ms)}`;
}

function changeRow({ index, time_ms: time, kind, node, key, directory }) {
  const tone = { create: "good", delete: "bad", modify: "leader" }[kind] ?? "unknown";
  const row = element("li", "", element("span", "muted", moment(time)),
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

const affects = (changed, shown) => within(shown, changed) || parentOf(changed) === shown;

async function followChanges(own) {
  for (let next = null; session === own; await sleep(CHANGES_EVERY_MS)) {
    const { data, error, status } = await ask(next ? `api/changes?from=${next}` : "api/changes?recent", own.token);
    if (status === 403) await checkToken(own);
    if (session !== own) return;
    fill($("changes-note"), data ? "Newest first, by the leader's clock." : element("span", "error", `Not current: ${error}`));
    // The key is read again once the first cursor is known, so that no change falls in between.
    if (!data || !next || data.missed || data.changes.some(({ key }) => affects(key, own.key))) own.outdated = true;
    if (data) {
      next = data.next;
      drawChanges(data);
    }
    const isDue = (own.polls || lastNode?.leader === null) && Date.now() > own.rereadAt;
    if ((own.outdated || isDue) && !own.reading) refreshKey();
  }
}

// ---- Volumes ----

// Rounded down, so that only a full volume shows 100 %. The daemon warns from 90 % on, too.
function volumeRow({ path, bytes, quota, files, max_files: most, flags }) {
  const percent = Math.floor(100 * Math.max(bytes / quota, files / most));
  const tone = percent >= 100 ? "bad" : percent >= 90 ? "warn" : "unknown";
  return keyRow(path, element("span", `pill ${tone}`, `${percent >= 90 ? "! " : ""}${percent} %`),
    element("span", "grow", keyButton(path, `${path}/`), ...flags.flatMap((flag) => [" ", element("span", "pill leader", flag)])),
    usage(bytes, quota, `${size(bytes)} of ${size(quota)}`), usage(files, most, `${number(files)} of ${number(most)} files`));
}

function drawVolumes({ data, error }) {
  $("quotas").hidden = data?.count === 0;
  if (data) fill($("volumes"), ...data.volumes.map(volumeRow));
  fill($("volumes-note"), !data ? element("span", "error", `${$("volumes").firstChild ? "Not current" : "Unknown"}: ${error}`)
    : data.count > data.volumes.length ? `The fullest ${number(data.volumes.length)} of ${number(data.count)}.`
      : "The fullest first, as this node has them.");
}

// A client has one volume, which the browser of keys shows.
async function followVolumes(own) {
  for (; session === own; await sleep(REREAD_EVERY_MS)) {
    const answer = await ask("api/token/volumes", own.token);
    if (session !== own) return;
    drawVolumes(answer.status === 404 && (!lastNode || lastNode.client) ? { data: { count: 0, volumes: [] } } : answer);
  }
}

// ---- The token ----

let loginError = ""; // why there is no session
let loginTurn = 0;

// The editor outlives a session, and hears of the change by the event.
function setSession(next, error = "") {
  if (session) rememberPlace();
  session = next;
  loginError = error;
  $("locked").hidden = session !== null;
  $("browser").hidden = $("recent").hidden = session === null;
  $("filter").value = "";
  $("filter").hidden = $("quotas").hidden = true;
  for (const id of ["crumbs", "volume", "stale", "content", "holder", "actions", "changes", "changes-note", "volumes"]) fill($(id));
  fill($("login-error"), ...(error ? [error] : []));
  dispatchEvent(new Event("sessionchange"));
}

function logout(reason) {
  loginTurn++;
  sessionStorage.removeItem("token");
  setSession(null, reason);
}

function startSession(token, { access, prefix }, takesFocus) {
  setSession({ token, writes: access === "rw", prefix, key: null, cameFrom: null, turn: 0,
    outdated: true, reading: false, polls: false, rereadAt: Infinity });
  selectKey(keyFromAddress(prefix), takesFocus);
  followChanges(session);
  followVolumes(session);
  followToken(session);
}

// Only a refusal forgets the token. After any other failure it is tried again.
async function login(token, takesFocus) {
  if (!/^[!-~]+$/.test(token)) return logout("unknown token");
  const turn = ++loginTurn;
  sessionStorage.setItem("token", token);
  setSession(null);
  for (; turn === loginTurn; await sleep(LOGIN_RETRY_MS)) {
    const { data, error, status } = await ask("api/token", token);
    if (turn !== loginTurn) return;
    if (data) return startSession(token, data, takesFocus);
    if (status === 403) return logout(error);
    setSession(null, `The token is not checked yet, and will be tried again. ${error}`);
  }
}

// The tokens file may have been edited: the token is gone, or has other rights.
async function checkToken(own) {
  const { data, error, status } = await ask("api/token", own.token);
  if (session !== own) return;
  if (status === 403) logout(error);
  else if (data && (data.prefix !== own.prefix || (data.access === "rw") !== own.writes)) startSession(own.token, data, false);
}

async function followToken(own) {
  for (await sleep(REREAD_EVERY_MS); session === own; await sleep(REREAD_EVERY_MS)) await checkToken(own);
}

// A fragment is never sent to a server. It is taken out of the address bar at once.
function tokenFromAddress() {
  const token = /^#token=(.+)/.exec(location.hash)?.[1];
  if (!token) return null;
  history.replaceState(null, "", session ? addressOf(session.key) : location.pathname);
  return token.replace(/%([0-7][0-9a-f])/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}

function resume() {
  const token = tokenFromAddress() ?? (session ? null : sessionStorage.getItem("token"));
  if (token) login(token, location.hash.startsWith("#/"));
  else if (session) showKey(keyFromAddress(session.prefix));
}

$("login").addEventListener("submit", (event) => {
  event.preventDefault();
  login($("token").value.trim(), true);
  $("token").value = "";
});
$("logout").addEventListener("click", () => {
  history.replaceState(null, "", location.pathname);
  logout();
  places.clear();
  $("token").focus();
});
$("filter").addEventListener("input", () => fill($("content"), ...view(session.shown)));
document.addEventListener("click", ({ target }) => {
  if (target.dataset?.key !== undefined) goTo(target.dataset.key);
});
addEventListener("hashchange", resume);

resume();
