"""A route that only redirects counts as serving, unless its redirect changes no URL."""

import pytest

from harness.lab import wait_until
from harness.labs.access.doors_lab import DoorsLab
from harness.labs.discovery_lab import router
from harness.peers.docker_mock import Docker


@pytest.mark.parametrize("listener, scheme, status", [
    ("https", "https", 418), ("http", "http", 418), ("http", "https", 302), ("https", "http", 302)])
def test_redirectscheme_serves_only_the_other_scheme(network, tmp_path, listener, scheme, status):
    with DoorsLab(tmp_path) as lab:
        docker = Docker(tmp_path / "docker.sock")
        lab.callback(docker.end)
        docker.come("old", 9, http__middlewares__to__redirectscheme__scheme=scheme, **router(
            "old", "Host(`a.example.test`)", service="noop@internal", middlewares="to", entrypoints=listener))
        lab.load('host = "b.example.test"; API',
                 top=f'discovery = {{ docker = {{ socket = "{docker.path}"; entrypoint = "{listener}"; }}; }};')
        wait_until(lambda: lab.statuses("/", tls=listener == "https") == [status], 30, "the router")
        assert ("# a.example.test: nobody" in lab.daemon.ask("show routes")) == (status == 418)
