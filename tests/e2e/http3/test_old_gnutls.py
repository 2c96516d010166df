"""A node whose GnuTLS is too old for HTTP/3 says so, and serves the rest. A preloaded function fakes the version."""

import json
import os
import subprocess

import pytest

from harness.actors import AEGISLB
from harness.debian import run
from harness.labs import h3_lab
from harness.labs.endpoints import HOST, Testbed, loopback_namespace

CHECK_VERSION = """#include <string.h>
const char *gnutls_check_version(const char *least)
{ return !least || strverscmp(VERSION, least) >= 0 ? VERSION : 0; }"""
CONFIG = """listeners = (
    { name = "web"; bind = ["ADDRESS:8443"]; mode = "http"; quic = true; tls = { certificates = ["CERTIFICATE"]; };
      routes = ({ respond = { body = "hello"; }; }); },
    { name = "front"; bind = ["ADDRESS:9443"]; mode = "passthrough"; quic = true; default_backend = "web"; });
    backends = ({ name = "web"; proxy_protocol = "off"; health = { type = "none"; }; servers = ["ADDRESS:8443"]; });"""


@pytest.mark.parametrize("version, has_http3", [("3.7.3", False), ("3.7.5", True)])
def test_only_http3_depends_on_the_version(authority, tmp_path, monkeypatch, version, has_http3):
    if not h3_lab.is_built_in():
        pytest.skip("built without HTTP/3: sh contrib/packages http3")
    subprocess.run(["cc", "-shared", "-fPIC", "-D_GNU_SOURCE", f'-DVERSION="{version}"', "-o", tmp_path / "old.so",
                    "-xc", "-"], input=CHECK_VERSION, text=True, check=True)
    monkeypatch.setenv("LD_PRELOAD", str(tmp_path / "old.so"))
    monkeypatch.setenv("ASAN_OPTIONS", f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0")
    with loopback_namespace() as namespace, Testbed(namespace, authority, tmp_path, CONFIG) as bed:
        node = bed.balancer
        response = run("curl", "-si", "--noproxy", "*", "--cacert", authority.pem,
                       "--connect-to", f"::{bed.address}:9443", f"https://{HOST}/")
        assert response.startswith("HTTP/2 200") and response.endswith("hello")
        assert ("alt-svc: h3" in response) == has_http3
        sockets = run("ss", "--udp", "--listening", "--numeric")
        assert ":9443" in sockets and (":8443" in sockets) == has_http3

        problems = json.loads(node.ask("show problems json"))["problems"]
        assert [p["subject"] for p in problems if p["kind"] == "http3_unavailable"] == ([] if has_http3 else ["web"])
        for text in (str(problems), node.log(), run(AEGISLB, "-c", "-f", node.conf), run(AEGISLB, "--version")):
            assert (f"needs GnuTLS 3.7.5 and this system has {version}" in text) != has_http3, text
        assert ("HTTP/3 yes" in run(AEGISLB, "--version")) == has_http3
        assert run(AEGISLB, "-f", node.conf, "--print-config").count("quic = true") == 2
