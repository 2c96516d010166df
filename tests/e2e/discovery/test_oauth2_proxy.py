"""Both of oauth2-proxy's set-ups for Traefik sign a user in: as labels, as an imported file, and in Traefik itself.

oauth2-proxy is real. The identity provider is a mock that accepts everyone.
"""

import contextlib
import http.client
import json
from urllib.parse import parse_qsl, urlencode, urlsplit

import pytest

from harness.lab import SLOW, free_port, wait_until
from harness.labs import traefik_lab
from harness.labs.access.guards_lab import program
from harness.labs.traefik_lab import (CLIENT, container, fetch, free_ports, labels, needs_traefik, run_import, serving,
                                      traefik, tree_of)
from harness.peers.threaded_server import CallbackServer

servers = traefik_lab.servers  # a fixture

# As in the first set-up, `check` reaches oauth2-proxy through the balancer.
SETTINGS = """
routers.errors.rule=Host(`errors.test`)
routers.errors.middlewares=sign-in,check
routers.static.rule=Host(`static.test`) && PathPrefix(`/`)
routers.static.middlewares=check-or-redirect
routers.api.rule=Host(`static.test`) && PathPrefix(`/api`)
routers.api.middlewares=check
routers.oauth.rule=Host(`errors.test`, `static.test`, `127.0.0.1`) && PathPrefix(`/oauth2/`)
routers.oauth.ruleSyntax=v2
routers.oauth.middlewares=secure
middlewares.secure.headers.sslRedirect=true
middlewares.secure.headers.sslHost=errors.test
middlewares.secure.headers.stsSeconds=600
middlewares.secure.headers.forceSTSHeader=true
middlewares.secure.headers.frameDeny=true
middlewares.sign-in.errors.status=401-403
middlewares.sign-in.errors.service=oauth
middlewares.sign-in.errors.query=/oauth2/sign_in?rd={{url}}
middlewares.sign-in.errors.statusRewrites.401=302
middlewares.check.forwardAuth.address=https://127.0.0.1:{https}/oauth2/auth
middlewares.check.forwardAuth.tls.insecureSkipVerify=true
middlewares.check.forwardAuth.trustForwardHeader=true
middlewares.check-or-redirect.forwardAuth.address=http://127.0.0.1:{oauth}/
middlewares.check-or-redirect.forwardAuth.trustForwardHeader=true
middlewares.check-or-redirect.forwardAuth.authResponseHeaders=X-Auth-Request-Access-Token,Authorization
"""


def identity_provider(method, target, headers, body):
    url = urlsplit(target)
    if url.path == "/login":
        query = dict(parse_qsl(url.query))
        return 302, {"Location": f"{query['redirect_uri']}?{urlencode({'code': 'c', 'state': query['state']})}"}, b""
    return 200, {}, {"access_token": "token"} if url.path == "/redeem" else {"email": "ann@example.org"}


def application(method, target, headers, body):
    return 200, {}, f"{target} {headers['X-Auth-Request-Access-Token']}".encode()


@pytest.fixture(scope="module")
def services(tmp_path_factory):
    port = free_port()
    with (CallbackServer(None, "127.0.0.1", 0, identity_provider) as provider,
          CallbackServer(None, "127.0.0.1", 0, application) as app,
          program(tmp_path_factory.mktemp("oauth"), port, "oauth2-proxy", f"--http-address=127.0.0.1:{port}",
                  "--reverse-proxy", "--upstream=static://202", "--skip-provider-button", "--set-xauthrequest",
                  "--pass-access-token", "--email-domain=*", "--whitelist-domain=.test", f"--cookie-secret={'s' * 32}",
                  "--provider=keycloak", "--client-id=a", "--client-secret=b",
                  *(f"--{name}-url=http://127.0.0.1:{provider.port}/{name}"
                    for name in ("login", "redeem", "profile", "validate")))):
        yield {"oauth": port, "app": app.port}


@pytest.fixture(scope="module", params=["labels", "import", pytest.param("traefik", marks=needs_traefik)])
def port(request, services, servers, tmp_path_factory):
    folder, ports = tmp_path_factory.mktemp("proxy"), free_ports("https")
    lines = [f"http.{line}" for line in SETTINGS.format(**ports, **services).strip().splitlines()]
    for router, service in {"errors": "app", "static": "app", "api": "app", "oauth": "oauth"}.items():
        lines += [f"http.routers.{router}.service={service}", f"http.routers.{router}.tls=true"]
    static = {"global.checkNewVersion": False, "global.sendAnonymousUsage": False,
              "entryPoints.websecure.address": f"127.0.0.1:{ports['https']}", "providers.file.filename": "dynamic.yml"}
    dynamic = {"tls.certificates": [{"certFile": str(servers.cert), "keyFile": str(servers.key)}]}
    if request.param == "import":
        dynamic |= dict(line.split("=", 1) for line in lines)
        dynamic |= {f"http.services.{name}.loadBalancer.servers": [{"url": f"http://127.0.0.1:{number}"}]
                    for name, number in services.items()}
    else:
        lines += [f"http.services.{name}.loadbalancer.server.port={number}" for name, number in services.items()]
        engine = servers.engine([container("app", labels(*lines))])
        static["providers.docker"] = {"endpoint": f"tcp://127.0.0.1:{engine.port}", "network": "net"}
    result = run_import(folder, {"traefik.yml": json.dumps(tree_of(static)),
                                 "dynamic.yml": json.dumps(tree_of(dynamic))})
    with (traefik(folder, ports, "--configFile=traefik.yml", ready=[]) if request.param == "traefik"
          else serving(folder, result.stdout)):
        wait_until(lambda: fetch(ports, "https://static.test/api")["status"] == 401, 90, "the routes")
        yield ports["https"]


def browse(port, url, cookies):
    """Follows redirects, and updates `cookies`. Returns the status and path of each step, and the last body."""
    steps = []
    while url and len(steps) < 8:
        parts = urlsplit(url)
        with contextlib.closing(
                http.client.HTTPSConnection("127.0.0.1", port, timeout=30 * SLOW, context=CLIENT)
                if parts.scheme == "https"
                else http.client.HTTPConnection("127.0.0.1", parts.port, timeout=30 * SLOW)) as client:
            client.request("GET", f"{parts.path}?{parts.query}",
                           headers={"Host": parts.netloc, "Cookie": "; ".join(map("=".join, cookies.items()))})
            response = client.getresponse()
            body, url = response.read().decode(), response.status == 302 and response.getheader("Location")
        cookies.update(cookie.split(";")[0].split("=", 1) for cookie in response.headers.get_all("Set-Cookie", []))
        steps.append(f"{response.status} {parts.path}")
    return steps, body


@pytest.mark.parametrize("host, token", [("errors.test", None), ("static.test", "token")])
def test_a_user_signs_in_and_returns_to_the_page(port, host, token):
    cookies = {"_oauth2_proxy": "invalid"}
    assert browse(port, "https://static.test/api", cookies)[0] == ["401 /api"]
    assert browse(port, f"https://{host}/page?a=1&b=%20", cookies) == (
        ["302 /page", "302 /login", "302 /oauth2/callback", "200 /page"], f"/page?a=1&b=%20 {token}")
    assert browse(port, f"https://{host}/api", cookies)[0] == ["200 /api"]
