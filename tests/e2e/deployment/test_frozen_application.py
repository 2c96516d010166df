"""An application freezes on the node that serves its only visitor. Its port stays open, so its check still passes."""

import contextlib
import time

import pytest

from deployment import services
from deployment.visitor import Notebook, Visitor, chromium
from harness.lab import SLOW, assert_within, wait_until


@contextlib.contextmanager
def frozen(node, service):
    node.run(f"systemctl kill --signal STOP {service}")
    try:
        yield
    finally:
        node.run(f"systemctl kill --signal CONT {service}")


def reload(notebook):
    with contextlib.suppress(pytest.importorskip("selenium.common.exceptions").TimeoutException):
        notebook.driver.refresh()
        return True


def serving_node(notebook):
    """Streamlit sends the title over its WebSocket, so the title shows that the session works."""
    notebook.await_text("Notebook on aegis-")
    text = notebook.evaluate("document.body.innerText")
    return next(node for node in notebook.deployment.nodes if f"Notebook on {node.name}" in text)


@contextlib.contextmanager
def new_notebook(deployment, folder):
    """Opens the notebook in a browser of its own, so that later tests inherit no connection to the wrong node."""
    with chromium(folder, deployment.root) as driver:
        notebook = Notebook(Visitor(deployment, driver))
        notebook.use()
        yield notebook


def test_single_browser_leaves_a_frozen_application_and_the_node_returns(deployment, tmp_path):
    if not services.host_program("streamlit"):
        pytest.skip("streamlit is not installed in a prefix of its own")
    recent = f"--unit aegislb --since @{int(time.time())}"
    with new_notebook(deployment, tmp_path / "first") as notebook:
        node = serving_node(notebook)
        other = next(machine for machine in deployment.nodes if machine is not node)
        with frozen(node, "streamlit"):
            began = time.monotonic()
            notebook.driver.set_page_load_timeout(10)
            wait_until(lambda: reload(notebook), 120, "a reload that works")
            assert serving_node(notebook) is other
            waited = time.monotonic() - began
            deployment.record("frozen application: browser waited", waited)
            assert waited >= 60  # `source` binds the visitor
            assert_within(waited, 60 + 25 * SLOW, "seconds until the notebook worked again")
            notebook.use()
            notebook.screenshot("frozen_application")
            assert "notebooks/local is ejected: " in node.journal(recent)
        resumed = time.monotonic()

    wait_until(lambda: "notebooks/local is back in service: " in node.journal(recent), 120, "the server's return")
    deployment.record("resumed application: back in service", time.monotonic() - resumed)
    # The balancer maps the visitor's address to the first node again.
    with new_notebook(deployment, tmp_path / "second") as notebook:
        assert serving_node(notebook) is node
    assert " is ejected: " not in other.journal(recent)
