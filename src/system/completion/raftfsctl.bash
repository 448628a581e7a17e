# SPDX-License-Identifier: MIT
# shellcheck shell=bash
# Completes raftfsctl's commands, options and members in bash.

_raftfsctl_members() {
    local at=()
    [ -z "$1" ] || at=(-m "$1")
    raftfsctl "${at[@]}" members 2>/dev/null | cut -d' ' -f1
}

_raftfsctl_clients() {
    raftfsctl ${1:+-m "$1"} client list 2>/dev/null | sed -n '2,$s/^\([^ ]\+\) .*/\1/p'
}

# Keys are relative to the mount point: the given one, the working directory's, or the first.
_raftfsctl_keys() {
    local root=${1:-$(findmnt -no TARGET -t fuse.raftfs -T . || findmnt -fno TARGET -t fuse.raftfs)}
    cd "$root" 2>/dev/null && compgen -f -- "$2"
}

_raftfsctl() {
    local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]} mount='' command='' i
    local args=()
    for ((i = 1; i < COMP_CWORD; i++)); do
        case ${COMP_WORDS[i]} in
        -m) mount=${COMP_WORDS[++i]} ;;
        -o | -t | -n | --to | --at | --backup | --since | --until | --user | --node | --exclude | --quota | --files | --symlinks | --if-revision | --ttl | --from) ((++i)) ;;
        -*) ;;
        *) if [ -z "$command" ]; then command=${COMP_WORDS[i]}; else args+=("${COMP_WORDS[i]}"); fi ;;
        esac
    done
    COMPREPLY=()
    case $word in
    --y*) mapfile -t COMPREPLY < <(compgen -W --yes -- "$word") && return ;;
    --h*) mapfile -t COMPREPLY < <(compgen -W --help -- "$word") && return ;;
    esac
    local words='' commands='get ls put rm txn sync log diff undo forget status members volume client watch wait lead restart snapshot backup restore verify lock locks help'
    case $before:$command in
    -m:*) mapfile -t COMPREPLY < <(compgen -d -- "$word") && return ;;
    -o:*) words=json ;;
    --from:*) mapfile -t COMPREPLY < <(_raftfsctl_keys "$mount" "$word") && return ;;
    --backup:*) mapfile -t COMPREPLY < <(compgen -f -- "$word") && return ;;
    --user:*) mapfile -t COMPREPLY < <(compgen -u -- "$word") && return ;;
    --node:*) words=$(_raftfsctl_members "$mount") ;;
    --symlinks:*) words='inside any' ;;
    -t:* | -n:* | --to:* | --at:* | --since:* | --until:* | --exclude:* | --quota:* | --files:* | --if-revision:* | --ttl:*) return ;;
    *:) words="$commands -m -o -t --yes --help --version" ;;
    *:help) words=$commands ;;
    *:lead) words=$(_raftfsctl_members "$mount") ;;
    *:members)
        case ${#args[@]}:${args[0]-} in
        0:) words='list add remove promote demote -m -o' ;;
        1:remove | 1:promote | 1:demote) words=$(_raftfsctl_members "$mount") ;;
        *:add) [[ $before != *[0-9] || ${#args[@]} -lt 3 ]] || words='voter nonvoter' ;;
        esac
        ;;
    *:client)
        case ${#args[@]}:${args[0]-} in
        0:) words='add list remove -m -o' ;;
        1:remove) words=$(_raftfsctl_clients "$mount") ;;
        2:add) mapfile -t COMPREPLY < <(_raftfsctl_keys "$mount" "$word") && return ;;
        3:add) words='ro rw' ;;
        esac
        ;;
    *:volume)
        case ${#args[@]}:${args[0]-} in
        0:) words='create list set move remove -m -o' ;;
        1:create | 1:set | [12]:move | 1:remove) mapfile -t COMPREPLY < <(_raftfsctl_keys "$mount" "$word") && return ;;
        *:create) words='--quota --files --symlinks --cached --buffered --if-absent' ;;
        *:set) words='--quota --files --symlinks --cached --buffered' ;;
        esac
        ;;
    *:sync)
        if [[ $word == -* ]]; then
            words='--delete --dry-run --atomic --exclude --no-perms --owners --yes -m -o'
        elif [[ ${#args[@]} -eq 0 ]]; then
            mapfile -t COMPREPLY < <(compgen -d -- "$word") && return
        else
            mapfile -t COMPREPLY < <(_raftfsctl_keys "$mount" "$word") && return
        fi
        ;;
    *:restore)
        if [[ $word == -* ]]; then
            words='--from --merge --dry-run --force -m -o'
        elif [[ ${#args[@]} -eq 0 ]]; then
            words="now $(_raftfsctl_keys "$mount" .raft/snapshots/ | sed 's|.*/||')"
            mapfile -t COMPREPLY < <(compgen -f -W "$words" -- "$word") && return
        else
            mapfile -t COMPREPLY < <(_raftfsctl_keys "$mount" "$word") && return
        fi
        ;;
    *:log) mapfile -t COMPREPLY < <(compgen -f -W '-n --since --until --user --node -m -o' -- "$word") && return ;;
    *:diff) mapfile -t COMPREPLY < <(compgen -f -W '--to --last --backup -m' -- "$word") && return ;;
    *:undo) mapfile -t COMPREPLY < <(compgen -f -W '--to --last --dry-run --delete --skip-missing --exclude -m -o' -- "$word") && return ;;
    *:forget) mapfile -t COMPREPLY < <(compgen -f -W '--dry-run --values --yes' -- "$word") && return ;;
    *:restart) words='--reread -m -t' ;;
    *:verify) words='--deep -m -t' ;;
    *:get | *:ls | *:put | *:rm)
        if [[ $command:$word == put:-* ]]; then
            words='--if-revision --if-absent --ttl -p -m -o'
        elif [[ $command:$word == get:-* ]]; then
            words='--prefix --at --backup -m -o'
        elif [[ $command:$word == ls:-* ]]; then
            words='-l -R --at --backup -m -o'
        elif [[ $command:$word == rm:-* ]]; then
            words='--if-revision -m -o'
        elif [[ $command != put || ${#args[@]} -eq 0 ]]; then
            mapfile -t COMPREPLY < <(_raftfsctl_keys "$mount" "$word") && return
        fi
        ;;
    *:locks) mapfile -t COMPREPLY < <(_raftfsctl_keys "$mount" "$word") && return ;;
    *:backup | *:txn) mapfile -t COMPREPLY < <(compgen -f -- "$word") && return ;;
    *:watch) mapfile -t COMPREPLY < <(compgen -f -W '--exec --since -m' -- "$word") && return ;;
    *) words='-m -o -t' ;;
    esac
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}

complete -o filenames -F _raftfsctl raftfsctl
