"""What pytest needs to know: the fixtures of the lab, the long tests, and TAP output for `make check`."""

import faulthandler
import gc
import os
import signal
import sys
import threading

import pytest

from harness import actors, attempts, cpu_times, denials, durations, lab, scheduling, selection, tap, town

# Even under PYTHONDONTWRITEBYTECODE: without the cache, every worker spends seconds rewriting assertions.
sys.dont_write_bytecode = False
pytest.register_assert_rewrite("harness.labs")

MANY_WORKERS = 16


def pytest_addoption(parser):
    parser.addoption("--tap-fd", type=int, help="also write TAP to this file descriptor")
    parser.addoption("--long", action="store_true", help="run the tests marked long too")
    parser.addoption("--deployment", action="store_true", help="run the tests in deployment/ instead of the others")
    parser.addoption("--workers", type=int, help="give aegislb this many workers wherever lab.workers() is used")
    parser.addoption("--record-durations", action="store_true", help="update harness/durations.txt")
    parser.addoption("--cpu-times", metavar="FILE", help="write the test functions to FILE, ranked by CPU time")
    parser.addoption("--choose", metavar="FILE", help="with a traced build: write what is to run under ASan to FILE")
    parser.addoption("--only", metavar="FILE", help="run only the folders, files and tests that FILE names")


def pytest_ignore_collect(collection_path, config):
    if config.getoption("--choose") and collection_path.parent.name in selection.ALWAYS:
        return True
    if collection_path.name.startswith("test_"):
        return (collection_path.parent.name == "deployment") != config.getoption("--deployment") or None


@pytest.hookimpl(trylast=True)
def pytest_configure(config):
    config.addinivalue_line("markers", "long: takes more than some seconds; runs with --long only")
    config.addinivalue_line("markers", "exclusive: runs while no other test does")
    config.addinivalue_line("markers", f"many_workers: runs a second time with {MANY_WORKERS} workers")
    config.addinivalue_line("markers", "real_root: skipped in a user namespace that has only one user")
    config.addinivalue_line("markers", "unsanitized(reason): skipped under a sanitizer")
    config.addinivalue_line("markers", "sandbox_denials: a daemon may log that its sandbox has denied a call")
    lab.forced_workers = config.getoption("--workers")
    config.pluginmanager.register(attempts)
    config.pluginmanager.register(denials)
    if config.getoption("--cpu-times"):
        config.pluginmanager.register(cpu_times.Ranking(config.getoption("--cpu-times")))
    if config.getoption("--only"):
        config.pluginmanager.register(selection.Only(config.getoption("--only")))
    if config.getoption("--choose") and not config.getoption("--collect-only"):
        if not config.getoption("numprocesses", 0):
            config.pluginmanager.register(selection.Tracer())
        if not hasattr(config, "workerinput"):
            config.pluginmanager.register(selection.Chooser(config.getoption("--choose")))
    if hasattr(config, "workerinput"):
        os.setsid()  # where Linux divides CPU time between sessions, a test with many threads then starves no other
        return
    if config.getoption("--record-durations"):
        config.pluginmanager.register(durations.Recorder())
    if config.getoption("--tap-fd"):
        os.set_inheritable(config.getoption("--tap-fd"), False)
        config.pluginmanager.register(tap.Tap(os.fdopen(config.getoption("--tap-fd"), "w")))


@pytest.hookimpl(hookwrapper=True)
def pytest_collection():
    """The collected tests live as long as the worker, so the garbage collector need not scan them."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


def pytest_generate_tests(metafunc):
    if metafunc.definition.get_closest_marker("many_workers"):
        metafunc.parametrize("forced_workers", [None, MANY_WORKERS], ids=["usual", "many_workers"], indirect=True)


def pytest_make_parametrize_id(val, argname):
    """Keep binary parameters out of test names: they may be random, and all workers must agree on the names."""
    return argname if isinstance(val, bytes) and not val.isascii() else None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    if not config.getoption("--long"):
        items[:] = [item for item in items if not item.get_closest_marker("long")]
    if hasattr(config, "workerinput"):
        scheduling.arrange(items)
    # Once gRPC has started its threads, its fork handler can hang any later use of preexec_fn.
    items.sort(key=lambda item: "grpc" in item.name)


def pytest_runtest_setup(item):
    if lab.SANITIZED and (marker := item.get_closest_marker("unsanitized")):
        pytest.skip(*marker.args)
    if item.get_closest_marker("real_root"):
        with open("/proc/self/uid_map") as mapping:
            if mapping.read().split()[2] == "1":
                pytest.skip("needs root outside a user namespace")


PATIENCE = int(600 * lab.SLOW)  # seconds for one test, which may have to build a release on a busy machine


def overdue(*_):
    pytest.fail(f"the test has not ended within {PATIENCE} s")  # no OSError, which a test may take for its own


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_call(item):
    """A test that hangs fails, says where, and lets the others run."""
    if threading.current_thread() is threading.main_thread():  # xdist occasionally runs a worker's tests in another one
        signal.signal(signal.SIGALRM, overdue)
        signal.alarm(0 if item.get_closest_marker("long") else PATIENCE)
    if not item.get_closest_marker("long"):  # the alarm cannot interrupt C code, so end the process as a last resort
        faulthandler.dump_traceback_later(PATIENCE + 30, exit=True, file=sys.__stderr__)
    yield
    faulthandler.cancel_dump_traceback_later()
    signal.alarm(0)


pytest_runtest_teardown = pytest_runtest_call


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """A failed test shows the logs of what it ran."""
    outcome = yield
    report = outcome.get_result()
    if report.failed:
        for fixture in map(item.funcargs.get, ("site", "towns")):
            report.sections += fixture.logs() if hasattr(fixture, "logs") else []  # a parameter can have that name


@pytest.fixture(scope="session")
def network():
    with lab.Network() as network:
        yield network


@pytest.fixture(scope="session", autouse=True)
def offline(request):
    """Keeps daemons on loopback away from this machine's nameservers. The deployment test has its own network."""
    if not request.config.getoption("--deployment"):
        request.getfixturevalue("network")


@pytest.fixture(autouse=True)
def forced_workers(request):
    before = lab.forced_workers
    lab.forced_workers = getattr(request, "param", None) or before
    yield
    lab.forced_workers = before


@pytest.fixture(scope="session")
def authority(tmp_path_factory):
    return actors.Authority(tmp_path_factory.mktemp("certificates"))


@pytest.fixture
def site(network, authority, tmp_path):
    """Nothing runs yet: the test says what. Whatever it started is ended, and must end well."""
    with actors.Site(network, authority, tmp_path) as site:
        yield site


@pytest.fixture
def towns(authority, tmp_path):
    """Makes towns: towns.make(balancers=3, backends=0, …); nothing runs in them yet."""
    with town.Towns(authority, tmp_path) as made:
        yield made
