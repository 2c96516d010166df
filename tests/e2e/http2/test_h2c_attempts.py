"""Nothing of a discarded response reaches the client."""

import pytest

pytest.importorskip("h2")

from harness.labs.h2c_lab import Farm, start  # noqa: E402, F401
from harness.peers.h2peer import Client  # noqa: E402

RETRY = dict(backend="retry_on = [503];")
PAGE = dict(route='error_pages = { statuses = 503; body = "second"; };')


@pytest.mark.parametrize("settings", [RETRY, PAGE], ids=["retry", "error_page"])
def test_trailers_are_discarded_with_their_response(site, start, settings):  # noqa: F811
    replies = iter([dict(status="503", body=b"first", trailers=[("x-attempt", "first")]), dict(body=b"second")])
    Farm(site, lambda server, stream, _: server.reply(stream, **next(replies)))
    start(**settings)
    with Client(site) as client:
        message = client.ask()
    assert (message.body, message.trailers, message.ended) == (b"second", {}, True)
