"""Random edits of a configuration, which is a tree of dicts and lists."""

import collections
import functools
import json
import random

from harness.history.keys import EXCLUSIVE, MODES, NEEDS, PINNED, ROUTE, VALUES, lookup, values_of
from harness.reference import ENTRIES, MIDDLEWARE, ONE_OF

HOSTS = [f"{name}.example.org" for name in "abcdefghijklm"]
FIXED_LISTENERS = ("https", "plain", "pass")
SPARE_PORTS = [8501, 8502, 8503]
SERVER_IPS = [f"127.1.0.{last}" for last in range(1, 100)]
CLOSED_PORT = 8009
NOT_EMPTY = {f"{ROUTE}.redirect": ["host", "path"], f"{ROUTE}.match": ["method", "path"],
             f"{ROUTE}.rewrite": ["host", "add_prefix"]}
ALIASES = {"sites": ROUTE, f"{ROUTE}.paths": ROUTE, f"{ROUTE}.servers": "backends.servers",
           "listeners.servers": "backends.servers"}


def clone(tree):
    return json.loads(json.dumps(tree))


def render(value, indent=""):
    """Returns a value in the syntax of the configuration file."""
    if isinstance(value, dict):
        return "{ " + "".join(f"{key} = {render(item, indent)}; " for key, item in value.items()) + "}"
    if isinstance(value, list):
        gap = f"\n{indent}    " * any(isinstance(item, dict) for item in value)
        return "(" + ",".join(gap + render(item, indent + "    ") for item in value) + ")"
    return json.dumps(value)


def text_of(tree):
    return "".join(f"{key} = {render(value)};\n" for key, value in tree.items())


@functools.cache
def key_of(group, name):
    """Returns the reference's entry for a setting. Some groups also accept the keys of a route or a backend."""
    others = {ROUTE: ["backends"], "listeners": [ROUTE], "middleware": [ROUTE]}.get(group, [])
    return next((key for parent in (group, *others) if (key := f"{parent}.{name}".lstrip(".")) in ENTRIES), None)


@functools.cache
def needs_of(key):
    return lookup(NEEDS, key, {})


def settings(holder, group=""):
    """Yields the key, the enclosing dict and the name of each setting."""
    for name, value in list(holder.items()):
        if key := key_of(group, name):
            yield key, holder, name
            for child in value if isinstance(value, list) else [value]:
                if isinstance(child, dict):
                    yield from settings(child, ALIASES.get(key, key))


def values_by_key(tree):
    found = collections.defaultdict(list)
    for key, holder, name in settings(tree):
        found[key].append(holder[name])
    return found


def mode_of(listener):
    return listener.get("mode", "http")


def uses_tls(pool):
    return "tls" in pool or pool.get("protocol") == "h2" or pool["health"].get("type") in ("tls", "https")


class Editor:
    """Changes `tree` in place. An edit that has no place to go raises IndexError."""

    def __init__(self, tree, seed):
        self.tree, self.random = tree, random.Random(seed)
        self.choice, self.taken = self.random.choice, json.dumps(tree)

    def populate(self, is_pair):
        self.tree |= clone({
            "log": VALUES["log"][0], "status": {}, "dns": VALUES["dns"][0], "discovery": VALUES["discovery"][0],
            "acme": {"agree_tos": True, "directory": "internal"},
            "middleware": [{"name": "m1", "deny": values_of(f"{ROUTE}.deny")[0]}, {"name": "m2", "compress": True}],
            "backends": [{"name": "web", **self.pool("roundrobin")}, {"name": "db", **self.pool("first")},
                         {"name": "alt", "servers": [{"address": self.address()}]}],
            "sites": [{"host": [HOSTS[0]], **self.pool("first")}, {"host": HOSTS[1:3], **self.pool("source")},
                      {"host": [HOSTS[3]], **self.pool("roundrobin"), "sticky": {"cookie": "lb1"}}],
            "listeners": [
                {"name": "https", "tls": VALUES["listeners.tls"][0]},
                {"name": "plain", "mode": "http", "bind": ["*:8080"], "routes": [
                    {"host": [HOSTS[4]], "backend": "web"}, {"host": [HOSTS[5]], "backend": "db"},
                    {"host": [HOSTS[6]], **self.pool("source")}]},
                {"name": "pass", "mode": "passthrough", "bind": ["*:8443"], "default_backend": "db",
                 "routes": [{"sni": [HOSTS[0]], "backend": "web"}]},
                {"name": "spare", "mode": "tcp", "bind": ["${ADDRESS}:8501"],
                 "servers": self.pool("first")["servers"]}]})
        self.tree["backends"][0]["servers"][0]["address"] = "app.test:8000"
        if is_pair:
            self.tree["cluster"] = clone({
                "profile": "slow", "quorum": "none", "keys": "@files/cluster.key", "tls_keys": VALUES["tls_keys"][0],
                "peers": VALUES["peers"][0], "admin_keys": ["@admin"],
                "vips": [{"address": address} for address in VALUES["vips.address"][:2]]})
        else:
            self.tree["anycast"] = clone({"addresses": VALUES["addresses"][0], "local_as": 65001,
                                          "stop_delay": "300ms", "router_id": "10.10.10.10",
                                          "neighbors": VALUES["neighbors"][0]})
        return self.tree

    # --- keys ---

    def holder_for(self, key, leaf):
        """Returns a random dict that can have the key, and creates the enclosing groups."""
        group, _, name = key.rpartition(".")
        if not group:
            return self.tree
        modes = lookup(MODES, leaf) or ("http" if ".timeouts." in leaf else lookup(MODES, key, "http"))
        listeners = [entry for entry in self.tree["listeners"] if mode_of(entry) in modes]
        if group == "listeners":
            if not listeners:
                self.change_mode()
                return self.holder_for(key, leaf)
            return listeners[0] if name in ("tls", "coalescing") else self.choice(listeners)
        if group == ROUTE:
            routes = [route for entry in listeners for route in entry.get("routes", [])] * (name != "acme")
            routes += self.tree["sites"] * ("http" in modes) + self.tree["middleware"][:1] * (name in MIDDLEWARE)
            if name in EXCLUSIVE[0]:  # keep the routes that reach servers
                routes = [route for route in routes if name in route]
                if not routes or key == leaf:
                    self.choice(self.route_lists()).append(route := {"host": [self.free_host()]})
                    return route
            return self.choice(routes)
        if group == "backends":
            pools = [pool for pool in self.pools() if "mode" not in pool]
            return self.choice([pool for pool in pools if name == "tls" and "tls" in pool] * 9 + pools)
        parent, name = self.holder_for(group, leaf), group.rpartition(".")[2]
        if not isinstance(parent.get(name), (dict, list)):
            self.put(parent, group, values_of(group)[0])
        return self.choice(parent[name]) if isinstance(parent[name], list) else parent[name]

    def put(self, holder, key, value):
        group, _, name = key.rpartition(".")
        for other in set().union(*(names for names in EXCLUSIVE if name in names)) - {name}:
            holder.pop(other, None)
        holder[name] = clone(value)
        for other, wanted in needs_of(key).items():
            if not self.is_met(holder, other, wanted):
                wanted = values_of(f"{group}.{other}") if wanted is ... else wanted
                self.put(holder, f"{group}.{other}", wanted[0] if isinstance(wanted, (list, tuple)) else wanted)

    @staticmethod
    def is_met(holder, name, wanted):
        return name in holder and (wanted is ... or holder[name] in (wanted if isinstance(wanted, tuple) else [wanted]))

    def holders_of(self, key):
        return [holder for found, holder, _ in settings(self.tree) if found == key]

    def set(self, key, holder=None):
        holder = holder or self.holder_for(key, key)
        current = holder.get(key.rpartition(".")[2])
        self.put(holder, key, self.choice([value for value in values_of(key) if value != current]))

    def change(self, key):
        """The holder is gone if an edit of the same step has replaced its group."""
        self.set(key, self.choice(self.holders_of(key) or [None]))

    def remove(self, key):
        holder, (group, _, name) = self.choice(self.holders_of(key)), key.rpartition(".")
        del holder[name]
        for kind in {"type", "provider", "balance"} & needs_of(key).keys():
            if isinstance(needs_of(key)[kind], str):  # that type may require the key
                holder[kind] = next(value for value in values_of(f"{group}.{kind}") if value != holder[kind])

    def repair(self):
        """Makes the other settings fit an edit. `aegislb -c` refuses the edits for which that is not enough."""
        for key, holder, name in settings(self.tree):
            if needs_of(key) and not all(self.is_met(holder, *need) for need in needs_of(key).items()):
                del holder[name]
        for key, holder, name in settings(self.tree):
            value, group = holder[name], ALIASES.get(key, key)
            for child in value if isinstance(value, list) else [value]:
                if isinstance(child, dict) and key != f"{ROUTE}.paths":
                    self.complete(group, child)
            if key == "alerts.targets":
                for target in value:
                    if target.get("type") == "discord":  # an earlier type may have left its token behind
                        target.pop("token_file", None)
            if name == "key":
                holder["certificate"] = value.replace(".key", ".pem")
            elif name == "store" and value == "redis":
                self.tree.setdefault("redis", clone(VALUES["redis"][0]))
            elif name == "client_hosts" and not all("client_ca" in entry for entry in value):
                holder.setdefault("client_ca", VALUES["client_ca"][0])
            elif key == "backends.health" and value != "off" and uses_tls(holder):
                value["interval"] = "6s"  # more handshakes would leave an overloaded machine no time for the probes
            elif name == "status_page":
                self.tree["status"].setdefault("http", clone(VALUES["http"][0]))

    def complete(self, group, holder):
        names = ONE_OF.get(group) or NOT_EMPTY.get(group)
        if group == "acme.dns":
            names = ["program" if holder["provider"] == "exec" else "token_file"]
        elif group == "backends.health" and holder.get("type") == "command":
            names = ["command"]
        if names and holder.keys().isdisjoint(names):
            key = f"{group}.{self.choice([name for name in names[:3] if name != 'servers'])}"
            self.put(holder, key, values_of(key)[0])
        if group == "backends.health" and holder.get("type") == "mysql":
            holder["port"] = CLOSED_PORT  # the mock sends no greeting, so each check would wait for its timeout
        if group.endswith(("rate_limit", "challenge")) and (holder.get("by") == "route" or "per" not in holder):
            # A count for all clients carries over, and a count per second depends on the machine's speed.
            holder |= {name: 100000 + holder[name] % 100 for name in ("requests", "connections", "burst")
                       if name in holder}

    # --- structure ---

    def name(self):
        return f"n{self.random.randrange(1000)}"

    def address(self):
        self.taken += (address := self.choice([f"{ip}:8000" for ip in SERVER_IPS if f"{ip}:" not in self.taken]))
        return address

    def pool(self, balance):
        return {"balance": balance, "health": clone(self.choice(VALUES["health"])),
                "servers": [{"name": f"s{i}", "address": self.address()} for i in (1, 2, 3)]}

    def route_lists(self):
        return [self.tree["sites"], *(entry["routes"] for entry in self.tree["listeners"] if entry["name"] == "plain")]

    def routes(self):
        return sum(self.route_lists(), [])

    def pools(self):
        return [entry for entry in self.tree["backends"] + self.routes() + self.tree["listeners"]
                if "servers" in entry and entry.get("name") != "alt"]

    def servers(self):
        return self.choice(self.pools())["servers"]

    def free_host(self):
        return self.choice([host for host in HOSTS if not any(host in route["host"] for route in self.routes())])

    def free_bind(self):
        taken = [entry.get("bind") for entry in self.tree["listeners"]]
        return self.choice([bind for port in SPARE_PORTS if (bind := [f"${{ADDRESS}}:{port}"]) not in taken])

    def spare_listener(self):
        return self.choice([entry for entry in self.tree["listeners"] if entry["name"] not in FIXED_LISTENERS])

    def insert(self, entries, entry, first=0):
        entries.insert(self.random.randint(first, len(entries)), entry)

    def drop(self, entries, keep):
        entries.remove(self.choice(entries * (len(entries) > keep)))

    def reorder_servers(self):
        for pool in self.pools():
            if self.choice([True, False]):
                self.random.shuffle(pool["servers"])

    def add_server(self):
        pool = self.choice([pool for pool in self.pools() if len(pool["servers"]) < 4])
        self.insert(pool["servers"], {"name": f"s{self.random.randint(4, 99)}", "address": self.address()})
        if pool.get("health") == "off":
            pool["health"] = clone(VALUES["health"][1])

    def add_dead_server(self):
        pool = self.choice([pool for pool in self.pools() if len(pool["servers"]) < 4])
        self.insert(pool["servers"], {"address": self.address().replace(":8000", f":{CLOSED_PORT}")})

    def remove_server(self):
        self.drop(self.servers(), 2)

    def rename_server(self):
        self.choice(self.servers())["name"] = self.name()

    def move_server(self):
        self.choice(self.servers())["address"] = self.address()

    def swap_backups(self):
        primary = self.choice(servers := self.servers())
        for server in servers:
            server["backup"] = server is not primary

    def add_route(self):
        action = self.choice([self.pool(self.choice(values_of("backends.balance"))), {"backend": "web"}])
        self.insert(self.choice(self.route_lists()), {"host": [self.free_host()], **action})

    def remove_route(self):
        self.drop(self.choice(self.route_lists()), 3)

    def reorder_routes(self):
        self.random.shuffle(self.choice(self.route_lists()))

    def add_host(self):
        self.insert(self.choice(self.routes())["host"], self.free_host())

    def remove_host(self):
        self.drop(self.choice(self.routes())["host"], 1)

    def rename_host(self):
        self.choice(self.routes())["host"][0] = self.free_host()

    def reorder_hosts(self):
        self.choice(self.routes())["host"].reverse()

    def swap_hosts(self):
        one, two = self.random.sample(self.routes(), 2)
        one["host"], two["host"] = two["host"], one["host"]

    def add_listener(self):
        self.insert(self.tree["listeners"], {"name": self.name(), "mode": "tcp", "bind": self.free_bind(),
                                             "servers": self.pool("first")["servers"]}, 1)

    def remove_listener(self):
        self.tree["listeners"].remove(self.spare_listener())
        if not any(mode_of(entry) == "tcp" for entry in self.tree["listeners"]):
            self.add_listener()

    def rename_listener(self):
        self.spare_listener()["name"] = self.name()

    def move_listener(self):
        self.spare_listener()["bind"] = self.free_bind()

    def change_mode(self):
        old = dict(listener := self.spare_listener())
        listener.clear()
        listener |= {"name": old["name"], "bind": old["bind"], **(
            {"mode": "http", "routes": [{"backend": "db"}]} if old["mode"] == "tcp" else
            {"mode": "tcp", "servers": self.pool("first")["servers"]})}

    def reorder_listeners(self):
        self.tree["listeners"][1:] = self.tree["listeners"][:0:-1]

    def reorder_backends(self):
        self.tree["backends"].reverse()

    def swap_backend_names(self, group="backends"):
        one, two = [entry for entry in self.tree[group] if entry["name"] != "alt"]
        one["name"], two["name"] = two["name"], one["name"]

    def swap_middleware_names(self):
        self.swap_backend_names("middleware")


STRUCTURAL = """reorder_servers add_server add_dead_server remove_server rename_server move_server swap_backups
    add_route remove_route reorder_routes add_host remove_host rename_host reorder_hosts swap_hosts add_listener
    remove_listener rename_listener move_listener change_mode reorder_listeners reorder_backends swap_backend_names
    swap_middleware_names""".split()
# The keys that get their values from a structural edit.
STRUCTURAL_KEYS = {
    "sites": "reorder_routes", "listeners": "reorder_listeners", "listeners.name": "rename_listener",
    "listeners.mode": "change_mode", "listeners.bind": "move_listener", "listeners.servers": "change_mode",
    ROUTE: "reorder_routes", f"{ROUTE}.servers": "reorder_servers", f"{ROUTE}.host": "swap_hosts",
    "middleware": "swap_middleware_names", "middleware.name": "swap_middleware_names", "backends": "reorder_backends",
    "backends.name": "swap_backend_names", "backends.servers": "reorder_servers",
    "backends.servers.name": "rename_server", "backends.servers.address": "move_server"}


def operations_for(key):
    if key in STRUCTURAL_KEYS:
        return [STRUCTURAL_KEYS[key]]
    is_optional = key not in PINNED and ENTRIES[key].default != "none (required)"
    return ["set"] + ["change"] * (len(values_of(key)) > 1) + ["remove"] * is_optional


class Generator:
    """Sets, changes and removes each of `keys`. `pending` has the operations that no configuration has had yet.

    is_valid(tree) tells whether a configuration loads."""

    def __init__(self, seed, keys, is_pair, is_valid):
        self.random, self.is_valid = random.Random(seed), is_valid
        self.tree = Editor({}, seed).populate(is_pair)
        self.pending = {key: operations_for(key) for key in keys}

    def edit_structure(self, count):
        return self.edit([(name, None) for name in ["reorder_servers", *self.random.sample(STRUCTURAL, count)]])

    def edit_keys(self):
        """Tries the next operation of each key."""
        present = values_by_key(self.tree)
        edits = [("set" if todo[0] in ("change", "remove") and not present[key] else todo[0], key)
                 for key, todo in self.pending.items()]
        # A new group would undo the edits within it, and so would the removal of a group.
        edits.sort(key=lambda edit: (edit[0] == "remove", edit[0] == "set", edit[1].count("."), self.random.random()))
        for operation, key in (done := self.edit(edits)):
            if operation == self.pending[key][0]:
                del self.pending[key][0]
        after = values_by_key(self.tree)  # a key also goes with its group, or for a key that excludes it
        self.pending = {key: todo for key, todo in self.pending.items()
                        if todo and not (todo == ["remove"] and len(after[key]) < len(present[key]))}
        return done

    def edit(self, edits):
        """Makes as many of the edits as fit together, and returns those."""
        before, done = values_by_key(self.tree), []
        for _ in range(2):
            edits = [edit for edit in edits if edit not in done]
            queue = list(edits)
            while queue:
                trees, batch = [self.tree], []
                while queue and len(batch) < 16:
                    edit = queue.pop(0)
                    if tree := self.attempt(trees[-1], before, [*done, *batch, edit]):
                        trees.append(tree)
                        batch.append(edit)
                good, bad, middle = 0, len(trees), len(batch)
                while bad - good > 1:  # find the first edit that does not load
                    good, bad = (middle, bad) if self.is_valid(trees[middle]) else (good, middle)
                    middle = (good + bad) // 2
                self.tree = trees[good]
                done += batch[:good]
                queue[:0] = batch[good + 1:]
        return done

    def attempt(self, tree, before, edits):
        """Returns a copy of the tree with the last edit, in a place where it undoes none of the others."""
        operation, key = edits[-1]
        for _ in range(4):
            editor = Editor(clone(tree), self.random.random())
            try:
                getattr(editor, operation)(*[key] * (operation not in STRUCTURAL))
            except IndexError:
                continue
            editor.repair()
            after = values_by_key(editor.tree)
            if editor.tree != tree and all(self.shows(name, before[key], after[key]) for name, key in edits if key):
                return editor.tree
        return None

    @staticmethod
    def shows(operation, before, after):
        if operation in STRUCTURAL:
            return before != after
        more, fewer = (before, after) if operation == "remove" else (after, before)
        return any(more.count(value) > fewer.count(value) for value in more) and len(more) >= len(fewer) + (
            operation == "remove")
