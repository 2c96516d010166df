"""Asks the kernel for its addresses. A wait asks many times, and each run of `ip` costs milliseconds."""

import socket
import struct

RTM_GETADDR, NLM_F_REQUEST_DUMP, NLMSG_DONE = 22, 0x301, 3


def connect():
    """Returns a socket for the thread's network namespace."""
    return socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE)


def addresses(netlink, family=socket.AF_INET, interface=None):
    """Returns the addresses of the interface with this index, or of all interfaces."""
    netlink.send(struct.pack("IHHIIB7x", 24, RTM_GETADDR, NLM_F_REQUEST_DUMP, 0, 0, family))
    found = set()
    while True:
        data = netlink.recv(32768)
        while data:
            size, kind = struct.unpack_from("IH", data)
            if kind == NLMSG_DONE:
                return found
            of_family, index, length = struct.unpack_from("B3xIH", data, 16)
            if interface in (None, index):
                found.add(socket.inet_ntop(of_family, data[28:24 + length]))  # IFA_ADDRESS comes first
            data = data[size:]
