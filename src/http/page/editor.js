// SPDX-License-Identifier: MIT
// editor.js - the dialog that creates, edits and deletes a key, through v1/kv.
//
// Each change is a compare-and-set on a *base*: a version that the user has been shown, or null for
// an absent key. Save uses the version that was opened, which makes a retry safe. After a conflict
// the other value is shown, and a button of its own overwrites only that.
//
// The dialog closes only when all that was typed is stored, or when the user discards it.
"use strict";

// Null while the dialog is closed.
//   path       its file or, when creating, the directory
//   conflict   { path, base, button } while another version is shown
//   isPending  a request is on its way, and cannot be taken back
//   inDoubt    the path of a change that got no clear answer, and may still take effect
//   sent       { path, value } of each change that was or may have been made
//   stored     the fields as they were opened, or last saved
let edit = null;

const fields = () => ({ name: $("name").value, text: $("value").value });
const differsFrom = ({ name, text }) => $("name").value !== name || $("value").value !== text;
const readPath = (path) => ask(`api/keys/${encodeKey(path)}`, session?.token);

// "" if the token will do.
function whyTokenIsNeeded() {
  if (!session) return `A token is needed to go on${loginError ? `: ${loginError}` : "."}`;
  if (!session.writes) return "This token is read-only. Enter one that may write.";
  return within(edit.path, session.prefix) ? "" : `This token reaches only ${session.prefix}. Enter another.`;
}

function statusText({ action, isPending, inDoubt, hasSaved }) {
  if (isPending) return `${action === "delete" ? "Deleting" : "Saving"}… This cannot be cancelled.`;
  if (inDoubt) return `The change of ${inDoubt} is not confirmed, and may still take effect. It is safe to try again.`;
  return hasSaved ? "The earlier text was saved. What you have typed since is not saved yet." : "";
}

function drawEditor() {
  const { action, conflict, error, theirs, isPending, inDoubt, hasSaved } = edit;
  const focused = document.activeElement, why = whyTokenIsNeeded(), status = statusText(edit);
  $("editor-login").hidden = !why;
  fill($("editor-login-reason"), why);
  fill($("editor-error"), ...(error ? [error] : []));
  fill($("editor-status"), ...(status ? [status] : []));
  fill($("theirs"), ...theirs);
  fill($("cancel"), inDoubt || hasSaved ? "Close" : "Cancel");
  fill($("overwrite"), conflict?.button ?? "");
  fill($("confirm"), action === "delete" ? "Delete" : "Save");
  $("overwrite").hidden = !conflict;
  $("cancel").disabled = isPending;
  $("overwrite").disabled = isPending || Boolean(why);
  $("confirm").disabled = isPending || Boolean(why || conflict);
  // To the message, where a repeated Enter does nothing.
  if ($("editor").contains(focused) && (focused.disabled || !focused.checkVisibility())) $("editor-messages").focus();
}

function openEditor(action, shown) {
  const base = action === "create" ? null : shown;
  $("name").value = "";
  $("value").value = action === "edit" ? base.value : "";
  edit = { action, path: shown.key, key: base?.consul.key, base, ending: action === "edit" ? lineEnding(base.value) : "\n",
    conflict: null, isPending: false, inDoubt: null, sent: [], stored: fields(), hasSaved: false,
    error: "", theirs: action === "delete" ? fileView(base) : [] };
  fill($("editor-title"), { create: "New key in ", edit: "Edit ", delete: "Delete " }[action],
    element("span", "key", shown.key || "root"));
  $("name-field").hidden = action !== "create";
  $("value-field").hidden = action === "delete";
  $("confirm").className = action === "delete" ? "danger" : "";
  drawEditor();
  $("editor").showModal();
  $({ create: "name", edit: "value", delete: "cancel" }[action]).focus();
}

function closeEditor() {
  edit = null;
  $("editor").close();
  $("name").value = $("value").value = $("editor-token").value = "";
  for (const id of ["editor-title", "editor-error", "editor-status", "editor-login-reason", "theirs"]) fill($(id));
}

function askToClose() {
  if (edit.isPending) return;
  const question = edit.inDoubt ? `The change of ${edit.inDoubt} may still take effect, or it may be lost. Close anyway?`
    : `Discard what you have typed${edit.hasSaved ? " since the last save" : ""}?`;
  if (!(edit.inDoubt || differsFrom(edit.stored)) || window.confirm(question)) closeEditor();
}

// Resolves to { path } or { error }. v1/kv would turn a file on the way into a directory.
async function findNewPath(directory, typed) {
  const names = typed.trim().replaceAll("\\", "\\134").split("/");
  if (names.some((name) => ["", ".", ".."].includes(name)))
    return { error: "Give a name such as port or db/port, without an empty part, . or .." };
  const path = join(directory, names.join("/"));
  for (let count = 1; count <= names.length; count++) {
    const part = join(directory, names.slice(0, count).join("/"));
    const { data, error, status } = await readPath(part);
    if (status === 404) break;
    if (!data) return { error };
    if (data.type !== (part === path ? "file" : "directory")) return { error: `${part} exists already (${data.type}).` };
  }
  return { path };
}

// Shows the key, by the server's spelling. Deleting one also removes the directories that v1/kv
// made for it, so then it shows the nearest that exists.
async function showResult(path) {
  const own = session, shown = own.key;
  let answer;
  while ((answer = await readPath(path)).status === 404 && path && path !== own.prefix) path = parentOf(path);
  if (session !== own || own.key !== shown || edit) return;
  const key = answer.data?.key ?? path;
  if (key === shown && $("browser").contains(document.activeElement)) refreshKey();
  else goTo(key);
}

// The change was made. What was typed while it was pending is still to be saved.
function finish({ path, base, value, typed }) {
  if (differsFrom(typed)) {
    edit.sent.push({ path, value });
    Object.assign(edit, { stored: typed, hasSaved: true, conflict: null, theirs: [] });
    return;
  }
  closeEditor();
  if (session) showResult(base?.key ?? path);
}

// A key moves between its own file and its value file as keys beneath it come and go.
async function readAgain({ key }, path) {
  if (!key || key.endsWith("/")) return readPath(path);
  const answer = await readPath(key);
  return answer.data?.type === "directory" ? readPath(`${key}/.#value`) : answer;
}

function refuse(error, theirs = [], conflict = null) {
  Object.assign(edit, { error, theirs, conflict });
}

async function resolveConflict(change) {
  const { action, sent } = edit, { path, value } = change;
  const { data, error, status } = await readAgain(edit, path);
  if (!data && status !== 404) return refuse(`It was changed meanwhile, and cannot be read: ${error}`);
  if (data && data.type !== "file") return refuse(`It is no file any more (${data.type}). Nothing was changed.`);
  // The other version may be the user's own, from an earlier attempt.
  const text = data?.encoding === "utf-8" ? data.value : null;
  const isOwn = sent.some((earlier) => earlier.path === path && earlier.value === text);
  if (action === "delete" ? !data : text === value && (isOwn || action === "edit")) return finish({ ...change, base: data });
  if (isOwn && data.consul.index !== change.base?.consul.index) return sendChange({ ...change, base: data });
  const conflict = (button) => ({ path, base: data ?? null, button });
  if (!data) return refuse("It was deleted meanwhile. Nothing was saved.", [], conflict("Create it again"));
  const theirs = [element("p", "note", element("strong", "", "Current value")), ...fileView(data)];
  if (action === "delete") return refuse("It was changed meanwhile. Nothing was deleted.", theirs, conflict("Delete this value"));
  const why = whyNotEditable(data);
  refuse(`${action === "create" ? `${path} exists already` : "It was changed meanwhile"}. Nothing was saved. ${why}`,
    theirs, why || $("name").value !== change.typed.name ? null : conflict("Overwrite"));
}

async function sendChange(change) {
  const { path, base, value } = change, deletes = edit.action === "delete";
  // A PUT without flags would clear them.
  const query = `cas=${base?.consul.index ?? 0}${deletes ? "" : `&flags=${base?.consul.flags ?? 0}`}`;
  const { data, error, status } = await ask(`v1/kv/${encodeKey(edit.key ?? path)}?${query}`, session?.token,
    deletes ? { method: "DELETE" } : { method: "PUT", body: value });
  if (!error) {
    if (edit.inDoubt === path) edit.inDoubt = null; // its base is gone either way
    if (!data) return resolveConflict(change);
    return finish(change);
  }
  edit.error = error;
  if (status === 403 && session) await checkToken(session);
  if (status < 500 || error.includes("nothing was changed")) return;
  edit.inDoubt = path;
  if (!deletes) edit.sent.push({ path, value });
}

async function prepareChange(conflict) {
  const typed = fields(), value = typed.text.replaceAll("\n", edit.ending);
  if (new Blob([value]).size > EDITED_BYTES) {
    edit.error = `A value may have at most ${size(EDITED_BYTES)} here. Nothing was saved.`;
    return;
  }
  const { path, error } = edit.action === "create" ? await findNewPath(edit.path, typed.name) : { path: edit.path };
  if (error) return refuse(error);
  return sendChange({ path, value, typed, base: conflict?.path === path ? conflict.base : edit.base });
}

// The dialog cannot be closed meanwhile, so `edit` stays the same in all that this calls.
async function submit(conflict) {
  if (edit.isPending) return;
  Object.assign(edit, { isPending: true, error: "" });
  drawEditor();
  try {
    await prepareChange(conflict);
  } finally {
    if (edit) {
      edit.isPending = false;
      drawEditor();
      $("editor-messages").scrollIntoView({ block: "nearest" });
    }
  }
}

$("actions").addEventListener("click", ({ target }) => {
  if (target.dataset.action) openEditor(target.dataset.action, session.shown);
});
$("editor-form").addEventListener("submit", (event) => {
  event.preventDefault();
  submit(null);
});
// The second half of a double click must not confirm a conflict that the first has just found.
$("overwrite").addEventListener("click", ({ detail }) => {
  if (detail <= 1) submit(edit.conflict);
});
$("name").addEventListener("input", () => {
  refuse(""); // the conflict was another name's
  drawEditor();
});
$("editor-login").addEventListener("submit", (event) => {
  event.preventDefault();
  edit.error = "";
  login($("editor-token").value.trim(), false);
  $("editor-token").value = "";
});
addEventListener("sessionchange", () => {
  if (edit) drawEditor();
});
$("cancel").addEventListener("click", askToClose);
// Not the cancel event: a browser lets only every other one be prevented.
document.addEventListener("keydown", (event) => {
  if (event.key !== "Escape" || event.isComposing || !edit) return;
  event.preventDefault();
  askToClose();
});
// A browser that ignores closedby closes the dialog by itself, as at Android's Back.
$("editor").addEventListener("close", () => {
  if (edit && !$("editor").open) $("editor").showModal();
});
addEventListener("beforeunload", (event) => {
  if (edit && (edit.isPending || edit.inDoubt || differsFrom(edit.stored))) event.preventDefault();
});
