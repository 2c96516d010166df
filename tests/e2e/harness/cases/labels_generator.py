"""Random containers whose routers compete with the sites of sites_generator.py."""

from harness.cases.sites_generator import PATHS, A, B
from harness.labs.discovery_lab import HASH, router

OTHER = "c.other.test"  # only labels name this host
FILE_ENTRY_POINTS = ['"https"', '"https"', '["http", "https"]', '"websecure"', '["web", "websecure"]']
LABEL_ENTRY_POINTS = ["", "", "https", "http", "websecure", "websecure", "web", "web,websecure"]
HOST_RULES = [*(f"Host(`{host}`)" for host in (A, B, OTHER, OTHER)), f"(Host(`{A}`) || Host(`{OTHER}`))",
              "HostRegexp(`.+`)"]
CONDITIONS = ["Method(`POST`)", "Header(`X-Mode`, `1`)", "ClientIP(`100.64.0.0/10`)"]
MIDDLEWARE = [("basicauth.users", f"ann:{HASH}"), ("ipallowlist.sourcerange", "100.64.0.0/10"),
              ("chain.middlewares", "staff@file"), ("plugin.unknown.enabled", "true"), ("addprefix.prefix", "/admin")]


def generate_router(rng, name):
    rule = rng.choice(HOST_RULES)
    if rng.random() < 0.5:
        rule += f" && {rng.choice(['PathPrefix', 'PathPrefix', 'Path'])}(`{rng.choice(PATHS)}`)"
    if rng.random() < 0.2:
        rule += f" && {rng.choice(CONDITIONS)}"
    options = {"entrypoints": rng.choice(LABEL_ENTRY_POINTS), "priority": rng.choice([""] * 6 + ["1", "1000"]),
               "service": "noop@internal" * (rng.random() < 0.1), "middlewares": name * (rng.random() < 0.5)}
    key, value = rng.choice(MIDDLEWARE)
    return router(name, rule, **{k: v for k, v in options.items() if v}) | {f"http.middlewares.{name}.{key}": value}


def generate_containers(rng, docker, port):
    docker.containers.clear()
    for name in "uvw"[:rng.randint(1, 3)]:
        docker.come(name, port, **generate_router(rng, f"{name}1"), **generate_router(rng, f"{name}2"))
        if rng.random() < 0.2:
            rng.choice([docker.crash, docker.sicken])(name)


def generate_discovery(rng, docker):
    """Returns the settings for these containers."""
    return f"""discovery = {{ docker = {{ socket = "tcp://127.0.0.1:{docker.port}"; network = "net";
                                         entrypoint = {rng.choice(FILE_ENTRY_POINTS)}; }}; }};"""
