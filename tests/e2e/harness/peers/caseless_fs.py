"""A read-only FUSE view of a folder that ignores letter case and final dots, as FAT and SMB do.

With `normalizing`, it ignores only how a character is composed, as ZFS can.

Usage: caseless_fs.py SOURCE MOUNTPOINT [normalizing]. The structures are those of <linux/fuse.h>, version 7.31.
"""

import ctypes
import errno
import os
import struct
import sys
import unicodedata

LOOKUP, FORGET, GETATTR, OPEN, READ, RELEASE, INIT, OPENDIR, READDIR, RELEASEDIR, BATCH_FORGET = (
    1, 2, 3, 14, 15, 18, 26, 27, 28, 29, 42)
nodes = [None, sys.argv[1]]


def attributes(node):
    st = os.stat(nodes[node])
    return struct.pack("6Q10I", node, st.st_size, 0, 0, int(st.st_mtime), 0, 0, 0, 0, st.st_mode, 1, 0, 0, 0, 4096, 0)


def key_of(name):
    return unicodedata.normalize("NFD", name) if sys.argv[3:] else name.lower().rstrip(".")


def look_up(directory, name):
    for own in os.listdir(directory):
        if key_of(own) == key_of(name):
            if (path := f"{directory}/{own}") not in nodes:
                nodes.append(path)
            return struct.pack("Q32x", nodes.index(path)) + attributes(nodes.index(path))
    raise OSError(errno.ENOENT, name)


def respond(operation, node, body):
    if operation == INIT:
        return struct.pack("4I4xI40x", 7, 31, 0, 0, 4096)
    if operation == LOOKUP:
        return look_up(nodes[node], body[:-1].decode())
    if operation == GETATTR:
        return bytes(16) + attributes(node)
    if operation in (OPEN, OPENDIR, RELEASE, RELEASEDIR):
        return bytes(16 * (operation in (OPEN, OPENDIR)))
    if operation not in (READ, READDIR):
        raise OSError(errno.ENOSYS, "")
    offset, size = struct.unpack_from("8xQI", body)
    if operation == READ:
        with open(nodes[node], "rb") as file:
            return file.read()[offset:offset + size]
    return b"".join(struct.pack("2Q2I", 1, offset + 1, len(name), 0) + name + bytes(-len(name) % 8)
                    for name in sorted(os.listdir(nodes[node].encode()))[offset:offset + 1])


def main():
    fd = os.open("/dev/fuse", os.O_RDWR)
    assert ctypes.CDLL(None).mount(b"caseless", sys.argv[2].encode(), b"fuse", 0,
                                   b"fd=%d,rootmode=40000,user_id=0,group_id=0" % fd) == 0
    print("mounted", flush=True)
    while request := os.read(fd, 1 << 17):
        operation, unique, node = struct.unpack_from("4xIQQ", request)
        try:
            error, body = 0, respond(operation, node, request[40:])
        except OSError as failure:
            error, body = -failure.errno, b""
        if operation not in (FORGET, BATCH_FORGET):
            os.write(fd, struct.pack("IiQ", 16 + len(body), error, unique) + body)


if __name__ == "__main__":
    main()
