"""A mock of the zone and DNS record calls of Cloudflare's API v4, from its documentation and reported responses.

    cloudflare = Cloudflare(machine, None, ["example.org"])  # aegislb's api_url is cloudflare.url
    cloudflare.listen(other_machine)
    cloudflare.add_address("example.org", "203.0.113.11", ttl=300)
    cloudflare.cut(other_machine)
    wait_until(lambda: cloudflare.addresses("example.org") == {"203.0.113.11"})
    assert not cloudflare.gaps

Add it to `site.others`, or call end().
"""

import contextlib
import functools
import ipaddress
import json
import math
import re
import threading
import time
import urllib.parse
import uuid
from typing import NamedTuple

from harness.peers.nsd import Nsd
from harness.peers.threaded_server import CallbackServer

ADDRESS_TYPES = {"A": (ipaddress.IPv4Address, 9005, "IPv4"), "AAAA": (ipaddress.IPv6Address, 9006, "IPv6")}
EDGE = {"A": "198.51.100.254", "AAAA": "2001:db8:cf::1"}  # what DNS returns for a proxied record
FILTERS = {"": str.__eq__, "exact": str.__eq__, "contains": str.__contains__, "startswith": str.startswith,
           "endswith": str.endswith}
THROTTLED = 971, "Please wait and consider throttling your request speed"


class Call(NamedTuple):
    time: float
    machine: object  # None for a call through api_mocks.Api
    method: str
    target: str
    body: object
    status: object  # a number, or the fault "hang", "reset" or "lost"


class Change(NamedTuple):
    time: float
    machine: object  # None for an edit by hand
    action: str  # "add", "patch" or "delete"
    record: dict  # a copy


class Refusal(Exception):
    """Has the arguments of Cloudflare.error()."""


def is_within(name, domain):
    return f".{name}".endswith(f".{domain}")


class Cloudflare:
    """Listens at `url` on the loopback interface of `machine`, and of each machine passed to listen().

    It can also be the `respond` function of an api_mocks.Api; then `machine` may be None. If `dns` is an
    acme_lab.ChallengeDns, TXT records are copied to it while `publishing` is true. A test may set these attributes:

      token          the valid token. READ_ONLY_TOKEN is valid too, and cannot change records.
      refused_zones  the names of zones that the token can see, but whose records it cannot access
      faults         entries (method, fault, headers), each of which replaces one response
      outage         a fault for every call, or None
      limit          the calls that are allowed in 5 minutes, or None

    A fault is a status, "hang" (no response), "reset" (the connection closes), or "lost" (the call takes effect, and
    the connection closes). `calls` and `changes` are logs, with the times of `clock`. `gaps` has a Change for each call
    that took a name's last address, even if only until the same batch added another.
    """

    TOKEN = "test-token_0123456789abcdefghijklmnopqrs"
    READ_ONLY_TOKEN = "read-token_0123456789abcdefghijklmnopqrs"
    WRONG_TOKEN = "wrong-token_0123456789abcdefghijklmnopqr"
    PREFIX = "/client/v4"

    def __init__(self, machine, dns, zones, page_size=5_000_000, port=8787, clock=time.monotonic):
        self.dns, self.page_size, self.port, self.clock = dns, page_size, port, clock
        self.url = f"http://127.0.0.1:{port}{self.PREFIX}"
        self.token, self.publishing = self.TOKEN, dns is not None
        self.zones = [{"id": uuid.uuid4().hex, "name": name, "status": "active"} for name in zones]
        self.records, self.zone_of, self.refused_zones = [], {}, set()
        self.calls, self.changes, self.gaps = [], [], []
        self.faults, self.outage, self.cuts = [], None, {}
        self.limit, self.counted, self.blocked_until = 1200, [], -math.inf
        self.servers, self.nameserver, self.pending = [], None, []
        self.lock, self.ended = threading.RLock(), threading.Event()
        if machine:
            self.listen(machine)

    # --- for tests ---

    def listen(self, machine):
        respond = functools.partial(self.respond, machine=machine)
        self.servers.append(CallbackServer(machine, "127.0.0.1", self.port, respond))

    def cut(self, machine, fault="hang"):
        """Gives every call from `machine` this fault, until heal()."""
        self.cuts[machine] = fault

    def heal(self, machine):
        self.cuts.pop(machine, None)

    def serve_dns(self, machine, address, folder, port=53):
        """Starts an authoritative nameserver, which has each change before the call that made it returns."""
        with self.lock:
            self.nameserver = Nsd(machine, address, folder, self.zone_contents(), port)
        self.servers.append(self.nameserver)
        return self.nameserver

    @property
    def requests(self):
        return [(call.method, call.target) for call in self.calls]

    def find(self, name, address=None):
        """Returns the A and AAAA records of a name, or only the one with `address`."""
        with self.lock:
            return [record for record in self.records if record["name"] == name and record["type"] in ADDRESS_TYPES
                    and address in (None, record["content"])]

    def addresses(self, name):
        return {record["content"] for record in self.find(name)}

    def add(self, zone, name, content, comment=None, age=0, **more):
        """Adds a record, by default of type TXT, to the zone of that name. Edits by hand are not validated."""
        with self.transaction():
            return self.insert(zone, {"name": name, "content": content, "comment": comment, **more}, age)

    def add_address(self, name, address, **more):
        zone = max((zone["name"] for zone in self.zones if is_within(name, zone["name"])), key=len)
        return self.add(zone, name, address, **{"type": "AAAA" if ":" in address else "A", "ttl": 60, **more})

    def edit(self, record, **fields):
        with self.transaction():
            self.update(record, fields)

    def delete(self, record):
        with self.transaction():
            self.remove(record)

    def publish(self, name):
        """Makes `dns` return the current TXT records of `name`."""
        with self.lock:
            self.dns.clear_txt(name)
            for record in self.records:
                if (record["type"], record["name"]) == ("TXT", name):
                    self.dns.add_txt(name, record["content"].strip('"'))

    def end(self):
        self.ended.set()
        for server in self.servers:
            server.end()

    # --- the records ---

    @contextlib.contextmanager
    def transaction(self, machine=None, by_hand=True):
        """Undoes the block's changes if it raises a Refusal. Otherwise it logs and publishes them."""
        with self.lock:
            before, self.pending = [] if by_hand else [(record, dict(record)) for record in self.records], []
            try:
                yield
            except Refusal:
                self.records[:] = [record for record, _ in before]
                for record, fields in before:
                    record.update(fields)
                raise
            for action, record, was_last in self.pending:
                self.changes.append(Change(self.clock(), machine, action, record))
                if was_last and not by_hand:
                    self.gaps.append(self.changes[-1])
                if self.dns and record["type"] == "TXT":
                    self.copy_txt(action, record)
            if self.nameserver and self.pending:
                self.nameserver.set(self.zone_contents())

    def copy_txt(self, action, record):
        if action == "add" and self.publishing:
            self.dns.add_txt(record["name"], record["content"].strip('"'))
        # The DNS server can only clear a whole name, which would hide another order's records for a moment.
        if action == "delete" and not any((r["type"], r["name"]) == ("TXT", record["name"]) for r in self.records):
            self.publish(record["name"])

    def zone_contents(self):
        return {zone["name"]: [(r["name"], 300 if r["ttl"] == 1 else r["ttl"], r["type"],
                                EDGE.get(r["type"], r["content"]) if r["proxied"] else r["content"])
                               for r in self.records_in(zone["name"])] for zone in self.zones}

    def records_in(self, zone):
        return [record for record in self.records if self.zone_of[record["id"]] == zone]

    def insert(self, zone, fields, age=0):
        created = time.strftime("%FT%T.123456Z", time.gmtime(time.time() - age))
        record = {"id": uuid.uuid4().hex, "type": "TXT", "ttl": 1, "proxied": False, "comment": None,
                  "created_on": created, **fields}
        if record["proxied"]:
            record["ttl"] = 1
        self.records.append(record)
        self.zone_of[record["id"]] = zone
        self.pending.append(("add", dict(record), False))
        return record

    def update(self, record, fields):
        name, was_address = record["name"], record["type"] in ADDRESS_TYPES
        record.update(fields)
        if record["proxied"]:
            record["ttl"] = 1
        self.pending.append(("patch", dict(record), was_address and not self.find(name)))
        return record

    def remove(self, record):
        self.records.remove(record)
        self.pending.append(("delete", dict(record), record["type"] in ADDRESS_TYPES and not self.find(record["name"])))
        return record

    def validated(self, zone, fields, old=None):
        """Returns the fields of a new or changed record, as Cloudflare would store them."""
        new = {"ttl": 1, "proxied": False, **(old or {}), **fields}
        if not {"name", "type", "content"} <= new.keys():
            raise Refusal(400, 1004, "DNS Validation Error")
        name, kind = new["name"].lower().removesuffix("."), new["type"]
        new["name"] = zone if name == "@" else name if is_within(name, zone) else f"{name}.{zone}"
        new["comment"] = new.get("comment") or None
        if new["ttl"] != 1 and not 60 <= new["ttl"] <= 86400:
            raise Refusal(400, 9021, "TTL must be between 60 and 86400 seconds, or 1 for Automatic.")
        if len(new["comment"] or "") > 100:
            raise Refusal(400, 9313, "DNS record comment exceeds the maximum length of 100 characters.")
        if new["proxied"] and kind not in (*ADDRESS_TYPES, "CNAME"):
            raise Refusal(400, 9004, "This record type cannot be proxied.")
        if kind in ADDRESS_TYPES:
            parse, code, family = ADDRESS_TYPES[kind]
            try:
                new["content"] = str(parse(new["content"]))
            except ValueError:
                raise Refusal(400, code, f"Content for {kind} record must be a valid {family} address.") from None
        for other in self.records_in(zone):
            kinds = {kind, other["type"]}
            if other is old or other["name"] != new["name"]:
                continue
            if len(kinds) == 1 and other["content"] == new["content"]:
                raise Refusal(400, 81058, "An identical record already exists.")
            if "CNAME" in kinds and kinds <= {*ADDRESS_TYPES, "CNAME"}:
                raise Refusal(400, 81053, "An A, AAAA, or CNAME record with that host already exists.")
            if "NS" in kinds and len(kinds) == 2 and new["name"] != zone:
                raise Refusal(400, 81056, "NS records with that host already exist.")
        return new

    def apply(self, zone, action, fields):
        """Carries out one element of a batch's list `action`."""
        if action == "posts":
            return self.insert(zone, self.validated(zone, fields))
        old = next((record for record in self.records_in(zone) if record["id"] == fields.get("id")), None)
        if not old:
            raise Refusal(404, 81044, "Record does not exist.")
        if action == "deletes":
            return self.remove(old)
        defaults = {"ttl": 1, "proxied": False, "comment": None} if action == "puts" else {}
        return self.update(old, self.validated(zone, defaults | fields, old))

    # --- the API ---

    @staticmethod
    def error(status, code, message, cause=None, headers=None):
        """`cause` is the code and the message of an `error_chain`."""
        chain = {"error_chain": [{"code": cause[0], "message": cause[1]}]} if cause else {}
        errors = [{"code": code, "message": message, **chain}]
        return status, headers or {}, {"success": False, "errors": errors, "messages": [], "result": None}

    @staticmethod
    def success(result, **more):
        copy = json.loads(json.dumps(result))  # the response is sent after the lock is released
        return 200, {}, {"success": True, "errors": [], "messages": [], "result": copy, **more}

    def page(self, items, query, default_size, largest):
        for parameter, wanted in query.items():
            key, _, how = parameter.partition(".")
            if key in ("name", "type", "content", "comment", "status", "proxied"):
                items = [item for item in items
                         if FILTERS[how]("" if item[key] is None else str(item[key]).lower(), wanted.lower())]
        size = min(int(query.get("per_page", default_size)), largest, self.page_size)
        page = int(query.get("page", 1))
        result = items[(page - 1) * size:page * size]
        return self.success(result, result_info={"page": page, "per_page": size, "count": len(result),
                                                 "total_count": len(items), "total_pages": -(-len(items) // size)})

    def __call__(self, request):
        status, headers, body = self.respond(request.method, f"{request.path}?{urllib.parse.urlencode(request.query)}",
                                             request.headers, json.dumps(request.body))
        return status, body, headers

    def respond(self, method, target, headers, body, machine=None):
        body = json.loads(body or "null")
        with self.lock:
            fault, extra = self.cuts.get(machine) or self.outage, {}
            if not fault and self.faults and self.faults[0][0] == method:
                _, fault, extra = self.faults.pop(0)
            if fault in (None, "lost"):
                try:
                    self.count_call()
                    response = self.route(method, target, headers.get("Authorization", ""), body, machine)
                except Refusal as refusal:
                    response = self.error(*refusal.args)
            self.calls.append(Call(self.clock(), machine, method, target, body, fault or response[0]))
        if fault == "hang":
            self.ended.wait(120)
        if isinstance(fault, str):
            raise ConnectionAbortedError
        if fault and fault >= 500:
            return fault, extra, f"error code: {fault}".encode()
        return self.error(fault, *THROTTLED, None, extra) if fault else response

    def count_call(self):
        """The first call beyond the limit blocks all calls for 5 minutes."""
        now = self.clock()
        if self.limit is not None and now >= self.blocked_until:
            self.counted = [*(then for then in self.counted if then > now - 300), now]
            if len(self.counted) > self.limit:
                self.blocked_until = now + 300
        if now < self.blocked_until:
            raise Refusal(429, *THROTTLED, None, {"Retry-After": math.ceil(round(self.blocked_until - now, 3))})

    def route(self, method, target, authorization, body, machine):
        url = urllib.parse.urlsplit(target)
        path, query = url.path.removeprefix(f"{self.PREFIX}/").split("/"), dict(urllib.parse.parse_qsl(url.query))
        denied = Refusal(403, 10000, "Authentication error")
        if not re.fullmatch(r"Bearer [\w-]{40,}", authorization):
            raise Refusal(400, 6003, "Invalid request headers", (6111, "Invalid format for Authorization header"))
        if authorization.removeprefix("Bearer ") not in (self.token, method == "GET" and self.READ_ONLY_TOKEN):
            raise Refusal(403, 9109, "Invalid access token") if path == ["zones"] else denied
        if (method, path) == ("GET", ["zones"]):
            return self.page(self.zones, query, 20, 50)
        if path[:3:2] != ["zones", "dns_records"] or not re.fullmatch(r"[0-9a-f]{32}", path[1]):
            raise Refusal(404, 7003, f"Could not route to {url.path}, perhaps your object identifier is invalid?")
        zone = next((zone["name"] for zone in self.zones if zone["id"] == path[1]), None)
        if not zone or zone in self.refused_zones:
            raise denied
        if (method, path[3:]) == ("GET", []):
            return self.page(self.records_in(zone), query, 100, 5_000_000)
        with self.transaction(machine, by_hand=False):
            return self.success(self.write(zone, method, path[3:], body))

    def write(self, zone, method, path, body):
        if (method, path) == ("POST", ["batch"]):
            lists = {action: body.get(action) or [] for action in ("deletes", "patches", "puts", "posts")}
            if sum(map(len, lists.values())) > 200:  # Cloudflare documents the limit, but not its error code
                raise Refusal(400, 1004, "The batch has more than 200 changes.")
            return {action: [self.apply(zone, action, fields) for fields in lists[action]] for action in lists}
        if (method, len(path)) == ("DELETE", 1):
            return {"id": self.apply(zone, "deletes", {"id": path[0]})["id"]}
        if (method, len(path)) not in (("POST", 0), ("PATCH", 1)):
            raise Refusal(405, 10405, "Method not allowed")
        if not {"name", "type", "ttl"} <= body.keys():  # the schema requires them, except in a batch
            raise Refusal(400, 1004, "DNS Validation Error")
        return self.apply(zone, "patches", {**body, "id": path[0]}) if path else self.apply(zone, "posts", body)
