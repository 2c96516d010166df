"""The key type of automatic certificates must fit a listener's TLS 1.2 cipher suites."""

import json
import re
import socket
import ssl
import subprocess

import pytest

from harness.actors import AEGISLB
from harness.lab import SLOW, inside, wait_until
from harness.labs.acme_lab import Pebble
from harness.labs.traefik_lab import run_import, serving

HOST = "app.example.org"
RSA, ECDSA = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
INTERNAL = 'directory = "internal";'
LOCAL_CA = 'directory = "https://127.0.0.1:1/dir"; agree_tos = true; challenge = "tls-alpn-01";'
ROUTE = f'routes = ( {{ host = "{HOST}"; respond = {{}}; }} );'


def warnings(folder, tls, acme=INTERNAL, routes=ROUTE, more=""):
    (folder / "a.conf").write_text(f'''state_dir = "."; status = {{ socket = "s"; }}; acme = {{ {acme} }}; {more}
        listeners = ( {{ name = "https"; mode = "http"; bind = ["127.0.0.1:8443"]; {routes}
            tls = {{ {tls} }}; }} );''')
    result = subprocess.run([AEGISLB, "-c", "-f", "a.conf"], cwd=folder, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    return [line for line in result.stderr.splitlines() if "automatic certificates" in line]


@pytest.mark.parametrize("issuer", [INTERNAL, LOCAL_CA], ids=["internal", "acme"])
@pytest.mark.parametrize("suite, key_type, fix", [
    (RSA, "", "rsa2048"), ("AES128-GCM-SHA256", 'key_type = "ec384";', "rsa2048"),
    (ECDSA, 'key_type = "rsa3072";', "ec256")])
def test_check_warns_and_each_suggested_fix_works(tmp_path, issuer, suite, key_type, fix):
    tls = f'acme = true; ciphers = "{suite}";'
    [line] = warnings(tmp_path, tls, issuer + key_type)
    assert "a.conf:3: listeners[0].tls.ciphers: " in line and f'key_type = "{fix}";' in line
    assert not warnings(tmp_path, tls, f'{issuer} key_type = "{fix}";')
    added = re.search(r"ECDHE-[\w-]+", line)[0]
    assert not warnings(tmp_path, f'acme = true; ciphers = "{suite}:{added}";', issuer + key_type)


def test_no_key_type_is_suggested_if_none_would_work(tmp_path):
    [line] = warnings(tmp_path, 'acme = true; ciphers = "PSK";')
    assert "key_type =" not in line


def test_check_warns_before_sites_or_containers_get_certificates(tmp_path):
    tls = f'acme = true; ciphers = "{RSA}";'
    assert warnings(tmp_path, tls, routes="", more=f'sites = ( {{ host = "{HOST}"; respond = {{}}; }} );')
    assert warnings(tmp_path, tls, routes="routes = ( { respond = {}; } );",
                    more=f'discovery = {{ docker = {{ socket = "{tmp_path}/docker"; entrypoint = "https"; }}; }};')


def test_check_is_quiet_if_tls_1_2_is_off_or_works(tmp_path):
    subprocess.run(f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=own -addext subjectAltName=DNS:{HOST} "
                   "-keyout own.pem -out own.pem".split(), cwd=tmp_path, check=True, capture_output=True)
    own = f'certificates = "own.pem"; ciphers = "{RSA}";'
    for tls in ("acme = true;", f'acme = true; ciphers = "{RSA}"; min_version = "1.3";', own, own + "acme = true;",
                own + f'acme = ["{HOST}"];'):
        assert not warnings(tmp_path, tls), tls
    assert warnings(tmp_path, own + f'acme = ["{HOST}", "other.example.org"];')


# --- aegisctl import traefik ---

def imported(folder, options, tcp=False, **acme):
    router = {"rule": f"Host{'SNI' * tcp}(`{HOST}`)", "service": "app", "tls": {"certResolver": "ca"}}
    server = {"address": "127.0.0.1:1"} if tcp else {"url": "http://127.0.0.1:1"}
    static = {"entryPoints": {"websecure": {"address": "127.0.0.1:443"}},
              "providers": {"file": {"filename": "dynamic.yml"}},
              "certificatesResolvers": {"ca": {"acme": {"caServer": "https://127.0.0.1:1/dir", "tlsChallenge": {},
                                                        **acme}}}}
    dynamic = {"tcp" if tcp else "http": {"routers": {"app": router},
                                          "services": {"app": {"loadBalancer": {"servers": [server]}}}},
               "tls": {"options": {"default": options}}}
    result = run_import(folder, {"traefik.yml": json.dumps(static), "dynamic.yml": json.dumps(dynamic)})
    assert result.returncode == 0 or tcp, result.stderr  # the HTTPS listener beside a TCP router lacks a certificate
    return result.stdout


@pytest.mark.parametrize("options, more, expected", [
    ({"cipherSuites": [RSA]}, {}, ["rsa4096"]),
    ({"cipherSuites": [RSA]}, {"tcp": True}, ["rsa4096"]),
    ({"cipherSuites": [RSA, "TLS_AES_128_GCM_SHA256"]}, {}, ["rsa4096"]),
    ({"cipherSuites": [RSA, "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"]}, {}, ["rsa4096"]),
    ({"cipherSuites": ["TLS_RSA_WITH_AES_128_GCM_SHA256", ECDSA]}, {}, ["rsa4096"]),
    ({"cipherSuites": [RSA]}, {"keyType": "RSA2048"}, ["rsa2048"]),
    ({"cipherSuites": [RSA]}, {"keyType": "EC384"}, ["ec384"]),
    ({"cipherSuites": [RSA], "minVersion": "VersionTLS13"}, {}, []),
    ({"cipherSuites": [RSA, ECDSA]}, {}, []),
    ({"cipherSuites": [ECDSA]}, {}, []),
    ({"sniStrict": True}, {}, []),
])
def test_import_keeps_rsa_keys_for_suites_that_need_them(tmp_path, options, more, expected):
    assert re.findall(r'key_type += "(\w+)"', imported(tmp_path, options, **more)) == expected


def test_imported_file_serves_tls_1_2_after_an_order(site, tmp_path):
    def handshake(version):
        context = ssl.create_default_context(cafile=root)
        context.minimum_version = context.maximum_version = version
        try:
            with socket.create_connection(("127.0.0.1", 443), 10 * SLOW) as plain:
                with context.wrap_socket(plain, server_hostname=HOST) as tls:
                    return tls.cipher()[0]
        except OSError:
            return None

    ca = Pebble(site.machine("balancer"), "127.0.0.1", tmp_path / "pebble", bad_nonces=0)
    site.others.append(ca)
    root = ca.root()
    text = imported(tmp_path, {"cipherSuites": [RSA]}, caServer=ca.directory, caCertificates=[ca.ca_file])
    with inside(site.machine("balancer")), serving(tmp_path, text) as lb:
        wait_until(lambda: handshake(ssl.TLSVersion.TLSv1_3), 120, "the CA's certificate")
        assert handshake(ssl.TLSVersion.TLSv1_2) == "ECDHE-RSA-AES128-GCM-SHA256"
        assert "tls.ciphers" not in lb.said()
