"""One deployment and one browser session serve all tests of this folder."""

import os
import shutil
from pathlib import Path

import pytest

from deployment import image
from deployment.cluster import Deployment
from deployment.visitor import Visitor, chromium


@pytest.fixture(scope="session")
def built_package(tmp_path_factory):
    if os.getuid() != 0 or Path("/proc/self/uid_map").read_text().split()[2] == "1":
        pytest.skip("the deployment test needs root")
    image.require("systemd-nspawn", "pebble", "dpkg-deb")
    return image.build_package(tmp_path_factory.mktemp("build"))


@pytest.fixture(scope="session")
def downloads(tmp_path_factory, built_package):
    """Debian packages by name. They are all fetched first, because a running deployment has no route to a mirror."""
    return {name: image.optional_package(image.base_system(), name, tmp_path_factory.mktemp("download"))
            for name in ("acme.sh", "docker-compose")}


@pytest.fixture(scope="session")
def results(tmp_path_factory):
    folder = Path(os.environ.get("AEGISLB_RESULTS") or tmp_path_factory.mktemp("results"))
    folder.mkdir(parents=True, exist_ok=True)
    return folder


@pytest.fixture(scope="session")
def started(tmp_path_factory, built_package, downloads, results):
    with Deployment(tmp_path_factory.mktemp("deployment"), results) as deployment:
        deployment.start(built_package, downloads)
        yield deployment


@pytest.fixture(autouse=True)
def journal_denials(request):
    machines = request.getfixturevalue("started").running if "started" in request.fixturenames else []
    yield
    for machine in machines:
        machine.report_denials()


@pytest.fixture
def deployment(started):
    """Every test starts with a healthy cluster, and must repair what it breaks."""
    started.settle()
    return started


@pytest.fixture(scope="session")
def released_package(started, tmp_path_factory):
    """The package of the latest release, where the machines can read it."""
    return shutil.copy(image.released_package(started.base, tmp_path_factory.mktemp("release")), started.package.parent)


@pytest.fixture(scope="session")
def session(started):
    with chromium(started.folder / "browser", started.root) as driver:
        yield Visitor(started, driver)


@pytest.fixture
def visitor(request, deployment, session):
    """The windows stay open from test to test. Each test ends with a screenshot of every window."""
    yield session
    session.screenshots(request.node.name.removeprefix("test_"))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if report.failed and "started" in item.funcargs:
        report.sections += item.funcargs["started"].logs()
