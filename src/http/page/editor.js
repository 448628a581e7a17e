// SPDX-License-Identifier: MIT
// editor.js - the dialog that creates, edits and deletes a key, through v1/kv.
//
// Each change is a compare-and-set on the *base*: the version that the user has been shown, or null
// for an absent key. After a conflict the other value is shown and becomes the base, so a second
// click overwrites only that. After any other failure the base stays, which makes a retry safe.
"use strict";

// Null while the dialog is closed. `path` is its file or, when creating, the directory; then
// `basePath` is the file of the base, since the name can still be changed.
let edit = null;

const isOpen = (own) => edit === own && $("editor").open;
const hasTyped = () => $("editor").open && ($("name").value !== "" || $("value").value !== edit.firstValue);
const parentOf = (path) => path.split("/").slice(0, -1).join("/");
const readPath = (path) => ask(`api/keys/${encodeKey(path)}`, session?.token);

function drawEditor(error, button, theirs = []) {
  fill($("editor-error"), ...(error ? [error] : []));
  fill($("confirm"), button);
  fill($("theirs"), ...theirs);
}

function openEditor(action, shown) {
  const base = action === "create" ? null : shown;
  edit = { action, path: shown.key, key: base?.consul.key, base,
    ending: action === "edit" ? lineEnding(base.value) : "\n" };
  fill($("editor-title"), { create: "New key in ", edit: "Edit ", delete: "Delete " }[action],
    element("span", "key", shown.key || "root"));
  $("name-field").hidden = action !== "create";
  $("value-field").hidden = action === "delete";
  $("name").value = "";
  $("value").value = action === "edit" ? base.value : "";
  edit.firstValue = $("value").value;
  $("confirm").className = action === "delete" ? "danger" : "";
  $("confirm").disabled = false;
  drawEditor("", action === "delete" ? "Delete" : "Save", action === "delete" ? fileView(base) : []);
  $("editor").showModal();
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
async function finish(path) {
  const own = session, shown = own.key;
  $("editor").close();
  let answer;
  while ((answer = await readPath(path)).status === 404 && path !== own.prefix) path = parentOf(path);
  if (session === own && own.key === shown) goTo(answer.data?.key ?? path);
}

// A key moves between its own file and its value file as keys beneath it come and go.
async function readAgain({ key }, path) {
  if (!key || key.endsWith("/")) return readPath(path);
  const answer = await readPath(key);
  return answer.data?.type === "directory" ? readPath(`${key}/.#value`) : answer;
}

async function showConflict(own, path, value) {
  const { data, error, status } = await readAgain(own, path);
  if (!isOpen(own)) return;
  if (!data && status !== 404) return drawEditor(`It was changed meanwhile, and cannot be read: ${error}`, "Try again");
  if (data && data.type !== "file") return drawEditor(`It is no file any more (${data.type}). Nothing was changed.`, "Try again");
  // An earlier attempt may have succeeded without an answer.
  if (own.action === "delete" ? !data : data?.encoding === "utf-8" && data.value === value)
    return finish(path);
  if (own.action === "create") own.basePath = path;
  else own.path = data?.key ?? path;
  own.base = data ?? null;
  if (!data) return drawEditor("It was deleted meanwhile. Nothing was saved.", "Create it again");
  const theirs = [element("p", "note", element("strong", "", "Current value")), ...fileView(data)];
  if (own.action === "delete") return drawEditor("It was changed meanwhile. Nothing was deleted.", "Delete this value", theirs);
  const why = whyNotEditable(data);
  if (why) own.base = null; // so that no retry passes
  drawEditor(`${own.action === "create" ? "It exists already" : "It was changed meanwhile"}. Nothing was saved. ${why}`,
    why ? "Try again" : "Overwrite", theirs);
}

async function submitEdit(own) {
  const deletes = own.action === "delete";
  const { path, error: refusal } = own.action === "create" ? await findNewPath(own.path, $("name").value) : own;
  if (!isOpen(own)) return;
  if (own.action === "create" && (refusal || own.basePath !== path)) own.base = null; // it is no longer shown
  if (refusal) return drawEditor(refusal, "Save");
  const value = $("value").value.replaceAll("\n", own.ending);
  if (new Blob([value]).size > EDITED_BYTES) {
    fill($("editor-error"), `A value may have at most ${size(EDITED_BYTES)} here. Nothing was saved.`);
    return;
  }
  // A PUT without flags would clear them.
  const query = `cas=${own.base?.consul.index ?? 0}${deletes ? "" : `&flags=${own.base?.consul.flags ?? 0}`}`;
  const { data, error, status } = await ask(`v1/kv/${encodeKey(own.key ?? path)}?${query}`, session?.token,
    deletes ? { method: "DELETE" } : { method: "PUT", body: value });
  if (!isOpen(own)) return;
  if (data === false) await showConflict(own, path, value);
  else if (!data) fill($("editor-error"), status ? error : `${error} The change may have been made; it is safe to try again.`);
  else finish(path);
}

$("actions").addEventListener("click", ({ target }) => {
  if (target.dataset.action) openEditor(target.dataset.action, session.shown);
});
$("editor-form").addEventListener("submit", async (event) => {
  event.preventDefault();
  const own = edit;
  $("confirm").disabled = true;
  try {
    await submitEdit(own);
  } finally {
    if (edit === own) $("confirm").disabled = false;
  }
});
// The second half of a double click must not confirm a conflict that the first has just found.
$("confirm").addEventListener("click", (event) => {
  if (event.detail > 1) event.preventDefault();
});
// Not the cancel event: a browser lets only every other one be prevented.
document.addEventListener("keydown", (event) => {
  if (event.key !== "Escape" || event.isComposing || !$("editor").open) return;
  event.preventDefault();
  if (!hasTyped() || window.confirm("Discard what you have typed?")) $("editor").close();
});
addEventListener("beforeunload", (event) => {
  if (hasTyped()) event.preventDefault();
});
$("cancel").addEventListener("click", () => $("editor").close());
$("editor").addEventListener("close", () => {
  if ($("editor").open) return; // the event is late, and it has been opened again
  edit = null;
  $("name").value = $("value").value = "";
  fill($("editor-title"));
  drawEditor("", "");
});
