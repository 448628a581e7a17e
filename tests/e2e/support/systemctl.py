#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""systemctl.py [enable --now|start|restart|stop] raftfs@NAME - does what systemd would.

For roots where no systemd runs: it takes the unit's ExecStart= and ExecStartPost= with the
environment file, gives the daemon a NOTIFY_SOCKET and a watchdog, and returns when the daemon says
that it is ready. The unit is $RAFTFS_UNIT or the installed one; what the daemon says goes to a file
beside its process id, in /run/raftfs-test. From a start until a stop, a child plays the socket unit
that starts the keeper; its units are beside that one. No daemon is restarted after a crash.
"""
import os
import re
import select
import shlex
import signal
import socket
import subprocess
import sys

UNIT = os.environ.get("RAFTFS_UNIT", "/lib/systemd/system/raftfs@.service")
RUN = "/run/raftfs-test"
PATIENCE_S = 60
WATCHDOG_S = 10


def settings(path):
    """NAME=VALUE lines, of a unit or an environment file; the last of each name."""
    with open(path) as f:
        pairs = [line.rstrip("\n").split("=", 1) for line in f if re.match(r"\w+=", line)]
    return {name: re.sub(r"""^(["'])(.*)\1$""", r"\2", value) for name, value in pairs}


def argv(command, variables):
    """As systemd splits it: ${NAME} is one word, $NAME as many as it holds."""
    words = []
    for word in shlex.split(command.lstrip("-")):
        whole = re.fullmatch(r"\$(\w+)", word)
        if whole:
            words += variables.get(whole[1], "").split()
        else:
            words.append(re.sub(r"\$\{(\w+)\}", lambda m: variables.get(m[1], ""), word))
    return words


def hear(notified, ends, word):
    """Waits until the daemon says this to its service manager."""
    while select.select([notified, ends], [], [], PATIENCE_S)[0]:
        if not select.select([notified], [], [], 0)[0]:
            break
        if word in notified.recv(4096).decode().splitlines():
            return
    sys.exit(f"systemctl.py: no {word}")


def activate_keeper(listener, command):
    keeper = None
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        while select.select([listener], [], []):
            keeper = subprocess.Popen(command[1:], executable=command[0].lstrip("@"), stdin=listener)
            keeper.wait()
    finally:
        os.unlink(listener.getsockname())
        if keeper:
            keeper.terminate()
            keeper.wait()
        os._exit(0)


def start_keeper_socket(name):
    prefix = f"{os.path.dirname(UNIT)}/raftfs-keeper@"
    address = settings(f"{prefix}.socket")["ListenDatagram"].replace("%i", name)
    if os.path.exists(address):
        return
    os.makedirs(os.path.dirname(address), exist_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind(address)
        if (pid := os.fork()) == 0:
            os.setsid()
            log = os.open(f"{RUN}/{name}.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
            os.dup2(log, 1)
            os.dup2(log, 2)
            activate_keeper(listener, argv(settings(f"{prefix}.service")["ExecStart"], {}))
    with open(f"{RUN}/{name}.keeper.pid", "w") as f:
        f.write(str(pid))


def start(name):
    unit = settings(UNIT)
    variables = settings(unit["EnvironmentFile"].replace("%i", name))
    variables.update([unit["Environment"].replace("%i", name).split("=", 1)])
    command = argv(unit["ExecStart"].replace("%i", name), variables)
    os.makedirs(RUN, exist_ok=True)
    start_keeper_socket(name)
    address = f"{RUN}/{name}.notify"
    if os.path.exists(address):
        os.unlink(address)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notified, \
            open(f"{RUN}/{name}.log", "a") as log:
        notified.bind(address)
        daemon = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                  start_new_session=True, cwd="/",
                                  env={**os.environ, **variables, "NOTIFY_SOCKET": address,
                                       "INVOCATION_ID": os.urandom(16).hex(),
                                       "WATCHDOG_USEC": str(WATCHDOG_S * 1000000)})
        with open(f"{RUN}/{name}.pid", "w") as f:
            f.write(str(daemon.pid))
        hear(notified, os.pidfd_open(daemon.pid), "READY=1")
        subprocess.run(argv(unit["ExecStartPost"].replace("%i", name), variables),
                       env={**os.environ, **variables})


def stop(name):
    with open(f"{RUN}/{name}.pid") as f:
        pid = int(f.read())
    try:
        ends = os.pidfd_open(pid)
    except ProcessLookupError:
        return
    os.kill(pid, signal.SIGTERM)
    if not select.select([ends], [], [], PATIENCE_S)[0]:
        sys.exit(f"systemctl.py: {name} does not end")


def main():
    verb, instance = sys.argv[1], sys.argv[-1]
    name = re.fullmatch(r"raftfs@([^.]+)(\.service)?", instance)[1]
    if verb in ("stop", "restart"):
        stop(name)
    if verb == "stop":
        stop(f"{name}.keeper")
    if verb in ("start", "restart") or sys.argv[1:3] == ["enable", "--now"]:
        start(name)


if __name__ == "__main__":
    main()
