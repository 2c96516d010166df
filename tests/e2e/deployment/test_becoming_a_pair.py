"""A running HTTPS site becomes a pair by one command and one restart on each machine."""

import base64
import contextlib
import http.client
import re
import socket
import ssl
import threading

from harness.lab import SLOW, wait_until
from harness.labs.cluster.shared_lab import PASSWORD, USERS
from harness.peers.threaded_server import CallbackServer

VIP, HOST = "10.10.10.201", "pair.example.org"
SERVERS = 'servers = ["10.10.10.1:8091"];'
SITE = f"""user  = "aegislb";
acme  = {{ directory = "internal"; }};
sites = ( {{ host = "{HOST}"; {SERVERS} }} );
"""
ALICE = {"Authorization": "Basic " + base64.b64encode(f"alice:{PASSWORD}".encode()).decode()}


def status(trust, address, headers={}):
    """Returns None if there is no response."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        with contextlib.closing(http.client.HTTPConnection(HOST)) as connection:
            connection.sock = trust.wrap_socket(socket.create_connection((address, 443), SLOW), server_hostname=HOST)
            connection.request("GET", "/", headers=headers)
            return connection.getresponse().status


def problems(machine):
    """A container may have a low limit of file descriptors or locked memory, or too little CPU time."""
    found = [problem for problem in machine.show("problems")["problems"]
             if not problem["kind"].endswith(("descriptors_low", "memory_lock_limit", "_slow"))]
    print(machine.name, "has the problems", found)
    return found


@contextlib.contextmanager
def statuses_of_the_vip(trust):
    seen, done = [], threading.Event()

    def ask():
        while not done.wait(0.02):
            seen.append(status(trust, VIP))
    thread = threading.Thread(target=ask)
    thread.start()
    try:
        yield seen
    finally:
        done.set()
        thread.join()


def test_the_second_machine_adds_a_password_while_the_first_is_off(started):
    with started.fresh_machines("lb-25", "lb-26") as (first, second), \
            CallbackServer(started.network.machines["gateway"], "10.10.10.1", 8091, lambda *_: (200, {}, b"app")):
        first.write("/etc/aegislb.conf", SITE)
        first.run("systemctl restart aegislb")
        root = wait_until(lambda: re.search("(?s)-----BEGIN.*", first.run("aegisctl show ca", check=False)), 30, "a CA")
        trust = ssl.create_default_context(cadata=root[0])
        wait_until(lambda: status(trust, first.address) == 200, 30, "the site")

        output = first.run(f"aegisctl cluster init --vip {VIP}/24 --shared web")
        (join,) = re.findall(r"(?m)^aegisctl cluster join .*", output)
        first.run("systemctl restart aegislb")
        assert status(trust, first.address) == 200
        second.run(join)
        second.run("systemctl restart aegislb")
        wait_until(lambda: status(trust, second.address) == status(trust, VIP) == 200, 30, "both nodes and the VIP")
        assert first.has_address(VIP)
        wait_until(lambda: not problems(first) + problems(second), 30, "a pair without problems")

        first.set_link("down")
        first.power_off()
        wait_until(lambda: second.has_address(VIP) and status(trust, VIP) == 200, 30, "the failover")
        second.write("/root/users", USERS)
        second.write("/root/web.conf", second.run("aegisctl export").replace(
            SERVERS, SERVERS + ' auth = { users = "users"; };'))
        second.run("aegisctl apply /root/web.conf")

        with statuses_of_the_vip(trust) as seen:
            first.reboot()
            for machine in (first, second):
                wait_until(lambda: status(trust, machine.address) == 401, 30, f"the password on {machine.name}")
                assert status(trust, machine.address, ALICE) == 200
            second.run("systemctl stop aegislb")
            wait_until(lambda: first.has_address(VIP) and status(trust, VIP, ALICE) == 200, 30, "the VIP to return")
            sent = len(seen)
            wait_until(lambda: 401 in seen[sent:], what="further requests")
        assert set(seen) - {None} == {401}
