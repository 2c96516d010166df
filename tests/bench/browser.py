"""The request of the HTTP workloads: what a desktop browser sends for a resource of a site where it is logged in."""

from pathlib import Path

HOST = "aegisagent.ai"
PATH = "/some/assets/app.3f9c1b7e.js"
HEADERS = {
    "sec-ch-ua-platform": '"Linux"',
    "user-agent": "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 "
                  "Safari/537.36",
    "sec-ch-ua": '"Chromium";v="140", "Not=A?Brand";v="24", "Google Chrome";v="140"',
    "sec-ch-ua-mobile": "?0",
    "accept": "*/*",
    "sec-fetch-site": "same-origin",
    "sec-fetch-mode": "no-cors",
    "sec-fetch-dest": "script",
    "referer": f"https://{HOST}/dashboard/projects?sort=updated",
    "accept-encoding": "gzip, deflate, br, zstd",
    "accept-language": "en-US,en;q=0.9",
    "cookie": "session=8f14e45fceea167a5a36dedd4bea2543c9f0f895fb98ab9159f51fd0297e236d; theme=dark; "
              "csrftoken=45c48cce2e2d7fbdea1afc51c7c6ad26; _ga=GA1.1.1679091592.1758000000",
    "priority": "u=1",
}
# B1 to B3 revalidate a script that has changed. With the host, that makes 15 headers.
REVALIDATING = HEADERS | {"if-none-match": 'W/"4d2b7c90-4e20"'}
# The sample key of RFC 6455 1.3, which answer.c accepts.
UPGRADE = {"connection": "Upgrade", "upgrade": "websocket", "sec-websocket-version": "13",
           "sec-websocket-key": "dGhlIHNhbXBsZSBub25jZQ=="}


def script(size: int) -> bytes:
    """Return real JavaScript, because a repeated pattern would compress far too easily."""
    assets = Path(__file__).resolve().parents[2] / "src/control/web/assets"
    return b"".join(path.read_bytes() for path in sorted(assets.glob("*.js")))[:size]


def http1_request(headers: dict[str, str]) -> bytes:
    lines = "".join(f"{name.title()}: {value}\r\n" for name, value in headers.items())
    return f"GET {PATH} HTTP/1.1\r\nHost: {HOST}\r\n{lines}\r\n".encode()
