"""Reads doc/configuration.md and expands documented fragments into complete configuration files.

The reference itself says which keys a group requires and which groups are lists, so most new keys need no change here.
"""

import functools
import re
from pathlib import Path
from typing import NamedTuple

TOP = Path(__file__).parents[3]
REFERENCE = TOP / "doc/configuration.md"

# Groups that need one of several keys. The first is added if none is set.
ONE_OF = {
    "alerts.targets": ["url", "url_file"],
    "acme.dns": ["token_file", "program"],
    "listeners.tls": ["certificates", "acme"],
    "listeners.routes": ["backend", "servers", "split", "redirect", "respond", "files"],
    "listeners.routes.auth": ["users", "entries"],
    "listeners.routes.cors": ["origins", "origin_regex"],
    "listeners.routes.error_pages": ["body", "file", "redirect", "backend"],
    "listeners.routes.headers.request_set": ["value", "template", "regex"],
    "listeners.routes.headers.response_set": ["value", "template", "regex"],
}
# Keys that need another setting in their group.
NEEDS = {
    "acme.dns.program": 'provider = "exec";',
    "listeners.tls.client_hosts": 'client_ca = "/etc/aegislb/clients.pem";',
    "listeners.routes.forward_auth.tls": 'url = "https://auth.internal/verify";',
    "backends.health.headers": 'type = "http";',
    "anycast.neighbors.multihop": "bfd = false;",
    "cluster.spread_vips": 'vips = ( { address = "10.10.10.100/24"; interface = "eth0"; },'
                           ' { address = "10.10.10.101/24"; interface = "eth0"; } );',
    "cluster.track": 'vips = ( { address = "10.10.10.100/24"; interface = "eth0"; } );',
}
# The keys of the middleware descriptors. The reference describes them once, for routes. Other groups accept them too.
MIDDLEWARE = [key for path in sorted(TOP.glob("src/config/middleware/*.c")) for key in re.findall(
    r'^const struct config_middleware_type \w+ = \{[^";]*\.key = [^";]*"(\w+)"', path.read_text(), re.M)]
SHARED = {"listeners": MIDDLEWARE, "middleware": [*MIDDLEWARE, "middleware"]}


class Entry(NamedTuple):
    type: str
    default: str
    example: str


ENTRIES = {path: Entry(*fields) for path, *fields in re.findall(
    r"^### (\S+)\n\n- Type: (.+)\n- Default: (.+)\n- Example: `(.+)`$", REFERENCE.read_text(), re.M)}
MODES = re.findall(r'"(\w+)"', ENTRIES["listeners.mode"].type)

# The entries by group and key. The top level is the group "".
GROUPS: dict[str, dict[str, Entry]] = {}
for _path, _entry in ENTRIES.items():
    _group, _, _key = _path.rpartition(".")
    GROUPS.setdefault(_group, {})[_key] = _entry
for _group, _keys in SHARED.items():
    GROUPS[_group] |= {key: GROUPS["listeners.routes"][key] for key in _keys if key not in GROUPS[_group]}


def prose(page: Path) -> str:
    return re.sub(r"(?ms)^ *```.*?^ *```", "", page.read_text())


@functools.cache
def anchors(page: Path) -> set[str]:
    """Return the anchors that a forge generates. Repeated headings are numbered."""
    headings = re.findall(r"(?m)^#+ (.*)", prose(page))
    names = [re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings]
    return {*names, *(f"{name}-{n}" for name in names for n in range(1, names.count(name)))}


def is_list(group: str) -> bool:
    return group in ENTRIES and ENTRIES[group].type.startswith("list")


def without_comments(text: str) -> str:
    return re.sub(r'("(?:\\.|[^"\\])*")|#[^\n]*|//[^\n]*|/\*.*?\*/', lambda m: m[1] or "", text, flags=re.S).strip()


def keys_of(text: str, depth: int = 0) -> set[str]:
    """Returns the keys that are set inside `depth` pairs of braces."""
    keys = set()
    for token in re.finditer(r'"(?:\\.|[^"\\])*"|[{}]|(\w+)\s*[=:]', text):
        depth += {"{": -1, "}": 1}.get(token[0], 0)
        if token[1] and depth == 0:
            keys.add(token[1])
    return keys


def add_missing(text: str, settings: dict[str, str]) -> str:
    present = keys_of(text)
    return "\n".join([text] + [setting for key, setting in settings.items() if key not in present])


def used_middleware(text: str) -> list[str]:
    """Returns a definition for each named middleware that the text uses and does not define."""
    names = re.findall(r'"[^"]+"', "".join(re.findall(r'middleware\s*=\s*([\["][^;]*)', text)))
    return [f"{{ name = {name}; compress = true; }}" for name in sorted(set(names)) if f"name = {name}" not in text]


def add_top_level(text: str) -> str:
    """Adds the listener, backends and groups that a fragment may refer to."""
    references = re.findall(r'(?:backend|healthy_if)\s*=([^;]*)', text)
    servers = ENTRIES["backends.servers"].example
    site_backends = set(re.findall(r'host\s*=\s*\[?("[^"]+")', text))  # a site's backend is named after its first host
    names = set(re.findall(r'"[^"]+"', "".join(references))) - site_backends
    backends = [f"{{ name = {name}; {servers} }}" for name in sorted(names)]
    listeners = [f'{{ name = {name}; mode = "http"; bind = 80; routes = (); }}'
                 for name in re.findall(r'entrypoint\s*=\s*("[^"]+")', text) if "sites" not in keys_of(text)]
    needs_acme = "acme" in keys_of(text, 2) or "sites" in keys_of(text)
    cluster = ENTRIES["cluster"].example
    if "dns_failover" in keys_of(text):
        needs_acme |= "token_file" not in keys_of(text, 1)
        cluster = cluster.replace("{", "{ " + ENTRIES["cluster.public_addresses"].example, 1)
    return add_missing(text, {
        "listeners": f"listeners = ({', '.join(listeners)});",
        "backends": f"backends = ({', '.join(backends)});",
        "middleware": f"middleware = ({', '.join(used_middleware(text))});",
        "status": f"status = {{ {ENTRIES['status.http'].example} }};",
        "acme": f"acme = {{ agree_tos = true; {ENTRIES['acme.dns'].example} }};" if needs_acme else "",
        "redis": ENTRIES["redis"].example,
        "cluster": cluster,
    })


def expand(text: str, group: str, mode: str) -> str:
    """Returns a complete file that has `text` in `group`. The text is settings, or list elements in braces."""
    if not group:
        return add_top_level(text)
    if not text.startswith("{"):
        required = {key: entry.example for key, entry in GROUPS[group].items() if entry.default == "none (required)"}
        if group == "listeners":
            required["mode"] = f'mode = "{mode}";'
            if "servers" not in keys_of(text):
                required["routes"] = ENTRIES["listeners.routes"].example
            if {"acme", "hsts"} & keys_of(text, 1):  # these keys of a route need TLS on the listener
                required["tls"] = "tls = { acme = true; };"
        if group in ONE_OF and keys_of(text).isdisjoint(ONE_OF[group]):
            required[ONE_OF[group][0]] = GROUPS[group][ONE_OF[group][0]].example
        for key in keys_of(text):
            if setting := NEEDS.get(f"{group}.{key}"):
                required[setting.split()[0]] = setting
        text = f"{{\n{add_missing(text, required)}\n}}"
    if group == "middleware":  # an entry can only use earlier ones
        text = ", ".join([*used_middleware(text), text])
    parent, _, key = group.rpartition(".")
    return expand(f"{key} = ({text});" if is_list(group) else f"{key} = {text};", parent, mode)


def in_each_mode(text: str, group: str) -> list[str]:
    return list(dict.fromkeys(expand(text, group, mode) for mode in MODES))


def candidates(block: str) -> list[str]:
    """Returns the complete files that a code block can stand for: one per mode and group that has all its keys."""
    text = without_comments(block)
    keys = keys_of(text, int(text.startswith("{")))
    if {"listeners", "backends"} <= keys:
        return [block]
    groups = filter(is_list, GROUPS) if text.startswith("{") else GROUPS
    return [file for group in groups if keys <= GROUPS[group].keys() for file in in_each_mode(text, group)]
