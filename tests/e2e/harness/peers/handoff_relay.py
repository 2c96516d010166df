"""Runs as the successor of a hot upgrade, and makes the predecessor look older to the real program.

Usage: handoff_relay.py CHANGE PROGRAM [ARGUMENT...]

CHANGE is "unversioned" for the handoff of a release before 0.8.0, "old programs" for eBPF programs that do not know
the addresses of bridges, or the version that the predecessor is to state.
"""

import json
import mmap
import os
import select
import socket
import sys

WORDS_FD, READS_MACS = 4, slice(24, 32)  # MIRROR_FD_WORDS and MIRROR_WORD_READS_MACS


def edit(change: str, message: dict, fds: list[int]) -> bool:
    """Changes a message of the predecessor. Returns whether to pass it on."""
    if change == "old programs":
        if message.get("name") == "mirror1":
            with mmap.mmap(fds[WORDS_FD], mmap.PAGESIZE) as words:
                words[READS_MACS] = bytes(8)
    elif message["type"] == "hello":
        message["version"] = change
        return change[0].isdigit()
    return True


def relay(change: str, old: socket.socket, new: socket.socket) -> None:
    while True:
        source = select.select([old, new], [], [])[0][0]
        data, fds, _, _ = socket.recv_fds(source, 65536, 253)
        if not data:
            return
        message = json.loads(data)
        if source is new or edit(change, message, fds):
            socket.send_fds(old if source is new else new, [json.dumps(message).encode()], fds)
        for fd in fds:
            os.close(fd)


def main(change: str, *command: str) -> None:
    old = socket.socket(fileno=int(os.environ["AEGISLB_TAKEOVER_FD"]))
    new, inherited = socket.socketpair(old.family, old.type)
    if os.fork() == 0:
        inherited.close()
        relay(change, old, new)
    else:
        os.dup2(inherited.fileno(), old.fileno())
        os.execv(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
