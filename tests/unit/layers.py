#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""layers.py SOURCES TARGET - fails if a file of SOURCES includes or calls one above it.

Some headers include nearly all others, so the includes alone prove little: the symbols of TARGET's
objects show the calls. Calls go up only through a table of hooks. ctl/ also has no cycle within a layer,
and no other program compiles its files. In fuse/, no file uses the state of a layer above it, nor
another folder's member of a handle or an inode.
"""
import graphlib
import json
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

# From the top. A name is a folder, or a file without its suffix; "." is all other loose files.
LAYERS = {
    "ctl": ["raftfsctl", "dispatch usage help parser", "command_table flag_table", "sync restore", "history",
            "deploy", "keys", "cluster", "fleet", "."],
    "csi": ["main", "services identity controller node", "arguments busy claim group target",
            "flush in_use removal", "mount_records", "server volume", "claim_paths reply"],
    "fuse": ["mount mount_calls", "keeper/planned_stop", "keeper/takeover",
             "connection continuity/mount_handover", "continuity/handle_handover",
             "keeper/takeover_admission keeper/waiting_at_crash keeper/supervisor",
             "continuity/epoch_change continuity/suspension keeper/keeper", "continuity/held_requests",
             "channel", "ops", "special inotify", "buffer", "lock fence writeback",
             "rewrite file pages cache", "request", "keeper/ledger_updates keeper/spool",
             "continuity/epoch keeper/guard keeper/ledger", "rewrite/handle_states",
             "caller request/timer mountpoint nodeid opcodes keeper/lifeline keeper/protocol",
             "mount_state", "mount_types"],
    "node": ["node", "dispatch", "opening advertising backend node_backend", "loop", "status restart",
             "fallback", "repair", "clients snapshot identity", "applier reconcile admin history",
             "requests", "duties", "node_state alarm identity/datadir"],
    "store": [". predict snapshot replica buffering", "apply transaction capture locks orphans", "cache",
              "tables", "sqlite"],
}
HOOKS = {"table_hooks"}
MOST_SHARED_FIELDS = 25  # of struct handle, and of struct inode

Use = tuple[pathlib.Path, pathlib.Path, str]  # the user, the used file, and what of it


def depth(part: str, path: pathlib.Path) -> int:
    depths = {name: i for i, layer in enumerate(LAYERS[part]) for name in layer.split()}
    if part == "fuse" and path.name == "state.h":  # of members of shared structs, so a leaf that all may use
        return depths["rewrite/handle_states"]
    for name in str(path.with_suffix("")), path.parts[0] if len(path.parts) > 1 else ".":
        if name in depths:
            return depths[name]
    sys.exit(f"{part}/{path} has no rank: add it to LAYERS")


def includes(sources: pathlib.Path) -> Iterator[Use]:
    """In ctl/ and store/, all loose headers have the types of the whole part, and are left out."""
    name = ".+" if sources.name in ("csi", "fuse", "node") else ".+/.+"
    for path in sources.rglob("*.[ch]"):
        for header in re.findall(rf'^#include "{sources.name}/({name})"', path.read_text(), re.M):
            yield path.relative_to(sources), pathlib.Path(header), "the header"


def calls(sources: pathlib.Path, target: str) -> Iterator[Use]:
    paths = [source.relative_to(sources) for source in sources.rglob("*.c")]
    objects = {f"{'_'.join(path.parts)}.o": path for path in paths}
    listing = subprocess.run(["nm", "--extern-only", "--print-file-name", *objects], cwd=f"{target}.p",
                             check=True, stdout=subprocess.PIPE, text=True).stdout
    symbols = [(objects[file], kind, name)
               for file, kind, name in re.findall(r"^(.+):.* (\w) (\S+)$", listing, re.M)]
    defined = {name: path for path, kind, name in symbols if kind in "TDRB"}
    for path, kind, name in symbols:
        if kind == "U" and name in defined and name not in HOOKS:
            yield path, defined[name], name


def layer_states(sources: pathlib.Path) -> Iterator[Use]:
    """The uses of the layers' fields in struct mount. Each belongs to the file that defines its type."""
    texts = {path.relative_to(sources): re.sub(r"/\*.*?\*/", "", path.read_text(), flags=re.S)
             for path in sources.rglob("*.[ch]")}
    fields = texts.pop(pathlib.Path("mount_state.h")).split("\nstruct mount {")[1].split("\n};")[0]
    assert len(re.findall(r"^    \S.*;", fields, re.M)) <= 40, "struct mount: move the field into a layer"
    types = {name: path for path, text in texts.items()
             for name in re.findall(r"^struct (\w+) {", text, re.M)}
    declared = re.findall(r"^    (?:const )?struct (\w+) \*?(\w+);", fields, re.M)
    owners = {field: types[name] for name, field in declared if name in types}
    for path, text in texts.items():
        assert set(re.findall(r"struct mount \*(\w+)[ ,;)]", text)) <= {"m", "mount"}, f"{path}: name it m"
        for field in set(re.findall(r"(?:\b(?:m|mount)\s*->|struct mount,)\s*(\w+)", text)) & set(owners):
            yield path, owners[field], f"the mount's `{field}`"


def body_of(struct: str, text: str) -> str:
    return text.split(f"\nstruct {struct} {{")[1].split("\n};")[0]


def fields_of(struct: str, text: str) -> list[str]:
    return re.findall(r"(\w+)(?:\[\w+\])?[,;]", body_of(struct, text))


def member_faults(sources: pathlib.Path) -> Iterator[str]:
    """A handle and an inode have a member for each folder, and no other folder looks into it."""
    texts = {path.relative_to(sources): re.sub(r"/\*.*?\*/", "", path.read_text(), flags=re.S)
             for path in sources.rglob("*.[ch]")}
    for kind in "handle", "inode":
        header = texts[pathlib.Path(f"file/{kind}.h")]
        members = re.findall(rf"struct {kind}_(\w+) (\w+);", body_of(kind, header))
        assert members, f"struct {kind} has no member of a folder"
        if len(fields_of(kind, header)) - len(members) > MOST_SHARED_FIELDS:
            yield f"struct {kind} has too many fields: move one into the member of a folder"
        for folder, member in members:
            assert member == folder, f"struct {kind}: name `{member}` after {folder}/"
            fields = "|".join(fields_of(f"{kind}_{folder}", texts[pathlib.Path(folder, "state.h")]))
            look = (rf"\b{member}(?:\.|\)->)(?:{fields})\b|\b{kind}->{member} = "
                    rf"|\bstruct {kind}_{folder}\b(?! {member};)")
            for path, text in texts.items():
                for found in re.findall(look, text) if path.parts[0] != folder else []:
                    yield f"{path} has `{found}`, which belongs to {folder}/: ask {folder}/state.h"


def check_no_cycle(uses: list[Use]) -> None:
    graph: graphlib.TopologicalSorter[pathlib.Path] = graphlib.TopologicalSorter()
    for user, used, _ in uses:
        graph.add(user, used)
    graph.prepare()  # its CycleError names the files


def other_builds(sources: pathlib.Path, target: str) -> list[str]:
    """The objects that are made of these sources for another program. Tests may link them."""
    build = pathlib.Path(target).resolve().parents[2]
    outputs = [command["output"] for command in json.loads((build / "compile_commands.json").read_text())
               if sources.resolve() in (build / command["file"]).resolve().parents]
    assert outputs, "no object was found"
    return [path for path in outputs if not path.startswith(("src/ctl/raftfsctl.p/", "tests/"))]


def main() -> int:
    sources = pathlib.Path(sys.argv[1])
    faults = []
    if sources.name == "ctl":
        check_no_cycle([*includes(sources), *calls(sources, sys.argv[2])])
        faults += [f"{path}: move its source to access/" for path in other_builds(sources, sys.argv[2])]
    kinds = [includes(sources), calls(sources, sys.argv[2])]
    if sources.name == "fuse":
        kinds.append(layer_states(sources))
        faults += member_faults(sources)
    for uses in kinds:
        down = 0
        for user, used, what in uses:
            user_depth, used_depth = depth(sources.name, user), depth(sources.name, used)
            down += user_depth < used_depth
            if used_depth < user_depth:
                faults.append(f"{user} uses {what} of {used}, which is above it: move it, or add a hook")
        assert down, "no use was found"
    print(*sorted(faults), sep="\n")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
