"""Code shared by the notify programs: settings, the event, logging, and HTTP requests with retries."""

import configparser
import contextlib
import hashlib
import http.client
import ipaddress
import json
import os
import re
import sys
import syslog
import tempfile
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NoReturn

SETTINGS = os.environ.get("AEGISLB_NOTIFY_CONF", "/etc/aegislb/notify.conf")
RUN_S = 9.0  # aegislb kills the program after 10 s, and runs it again after a failure
REFUSED_S = 600  # Hetzner Robot blocks a machine for this long after three failed logins
Address = ipaddress.IPv4Address | ipaddress.IPv6Address


class Failure(Exception):
    status = os.EX_UNAVAILABLE


class SettingsError(Failure):
    status = os.EX_CONFIG


class Temporary(Failure):
    """A failure that may pass, so the update starts again after `wait` seconds or more."""
    status = os.EX_TEMPFAIL
    wait = 0.0


class NoResponse(Temporary):
    """The request was sent, and the response did not arrive in time."""


class Refusal(Failure):
    """An HTTP error response. `body` is its JSON, or None."""
    body: Any = None


def log(priority: int, message: str) -> None:
    """Writes to syslog too, because aegislb discards the program's output."""
    line = "".join(c if c.isprintable() else " " for c in message)
    sys.stderr.write(f"{os.path.basename(sys.argv[0])}: {line}\n")
    syslog.syslog(syslog.LOG_DAEMON | priority, line)


def read_text(path: str) -> str:
    try:
        with open(path, "rb") as file:
            data = file.read()
        text = data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", "replace")
    except OSError as error:
        raise SettingsError(f"cannot read {path}: {error.strerror}") from None
    return text


class Section:
    """One section of the settings file."""

    def __init__(self, name: str, values: dict[str, str], keys: set[str]):
        self.name = name
        # A comment needs a space after its "#", because Robot user names start with "#".
        self.values = {key: re.sub(r"\s+#\s.*", "", value).strip("\"'") for key, value in values.items()}
        for key in sorted(values.keys() - keys - {"vip", "api_url"}):
            raise SettingsError(f"unknown key {key}; expected one of {', '.join(sorted(keys))}, vip, api_url")

    def text(self, key: str) -> str:
        if not self.values.get(key):
            raise SettingsError(f"{key} is missing in {SETTINGS}")
        return self.values[key]

    def address(self, key: str) -> Address:
        try:
            return ipaddress.ip_interface(self.text(key)).ip
        except ValueError:
            raise SettingsError(f"{key}: found \"{self.values[key]}\"; expected an IP address") from None

    def secret(self, key: str) -> str:
        """Reads the file that the key names. A relative path starts at the settings file."""
        path = os.path.join(os.path.dirname(SETTINGS), self.text(key))
        secret = read_text(path).strip()
        if not secret or not secret.isascii() or not secret.isprintable():
            raise SettingsError(f"{key}: expected one line of ASCII in {path}")
        return secret


class NoRedirects(urllib.request.HTTPRedirectHandler):
    """A redirect would take the credentials to another host."""

    def redirect_request(self, *_: Any) -> None:
        return None


class Refusals:
    """Remembers across runs that a provider has refused a credential, so that it is not sent again for a while."""

    def __init__(self, *credential: object):
        self.name = hashlib.sha256(repr(credential).encode()).hexdigest()

    def file(self) -> Path:
        folder = Path(tempfile.gettempdir(), f"aegislb-notify-{os.geteuid()}")
        folder.mkdir(0o700, exist_ok=True)
        if folder.lstat().st_uid != os.geteuid() or folder.lstat().st_mode & 0o077:
            raise PermissionError(f"{folder} is not private")
        return folder / self.name

    def remember(self, message: str) -> None:
        with contextlib.suppress(OSError):
            self.file().write_text(message, "utf-8", "replace")

    def forget(self) -> None:
        with contextlib.suppress(OSError):
            self.file().unlink()

    def raise_if_recent(self) -> None:
        with contextlib.suppress(OSError):
            age = time.time() - self.file().stat().st_mtime
            if -1 < age < REFUSED_S:
                raise Failure(f"{self.file().read_text('utf-8', 'replace')}; the next attempt is in "
                              f"{REFUSED_S - age:.0f} s, or when the credential changes")


# For each credential, whether the provider has responded to it in this run.
TRIED: dict[tuple[str, str], threading.Event] = {}


class Api:
    """A JSON API. Given the body of an error response, `explain` extracts the message, and `blames_credential`
    tests whether the credential is the cause."""

    def __init__(self, section: Section, default_url: str, authorization: str, deadline: float,
                 explain: Callable[[Any], str], blames_credential: Callable[[Any], bool]):
        self.url = section.values.get("api_url", default_url).rstrip("/")
        self.authorization, self.deadline, self.explain = authorization, deadline, explain
        self.blames_credential = blames_credential
        if not self.url.startswith(("https://", "http://")):
            raise SettingsError(f"api_url: found \"{self.url}\"; expected an https:// URL")
        self.logins = Refusals(self.url, authorization)
        self.requests = Refusals(self.url, authorization, section.values)  # a token may lack only one permission

    def call(self, method: str, path: str, body: dict[str, Any] | None = None, form: bool = False,
             timeout: float = 3.0) -> Any:
        """Sections that share a credential wait briefly for the first one, so that a wrong one is sent only once."""
        mine = threading.Event()
        tried = TRIED.setdefault((self.url, self.authorization), mine)
        if tried is not mine:
            tried.wait(2.0)
        try:
            if sys.argv[1:] != ["--check"]:
                self.logins.raise_if_recent()
                self.requests.raise_if_recent()
            response = self.send(method, path, body, form, timeout)
            if sys.argv[1:] == ["--check"]:
                self.logins.forget()
                self.requests.forget()
            return response
        finally:
            tried.set()

    def send(self, method: str, path: str, body: dict[str, Any] | None, form: bool, timeout: float) -> Any:
        request = urllib.request.Request(self.url + path, method=method, headers={
            "Authorization": self.authorization, "User-Agent": "aegislb-notify"})
        if body is not None:
            request.data = (urllib.parse.urlencode(body) if form else json.dumps(body)).encode()
            request.add_header("Content-Type", "application/x-www-form-urlencoded" if form else "application/json")
        timeout = max(0.1, min(timeout, self.deadline - time.monotonic()))
        try:
            with urllib.request.build_opener(NoRedirects).open(request, timeout=timeout) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            self.refuse(f"{method} {path}", error)
        except TimeoutError:  # urllib wraps a timeout that occurs before the request is sent
            raise NoResponse(f"{method} {path}: no response within {timeout:.1f} s") from None
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise Temporary(f"{method} {path}: {getattr(error, 'reason', error)}") from None

    def refuse(self, request: str, error: urllib.error.HTTPError) -> NoReturn:
        try:
            body = json.load(error)
            reason = self.explain(body).replace(self.authorization.split(" ", 1)[1], "(secret)")
            is_credential = self.blames_credential(body)
        except (OSError, ValueError, LookupError, TypeError, http.client.HTTPException):
            body, reason, is_credential = None, error.reason, False
        message = f"{request}: HTTP status {error.code}: {reason[:300]}"
        if error.code in (408, 423, 429) or error.code >= 500:
            temporary = Temporary(message)
            wait = error.headers.get("Retry-After", "")
            temporary.wait = float(wait) if wait.isdecimal() else 0.0
            raise temporary from None
        if error.code == 401:
            self.logins.remember(message)
        elif is_credential:  # the status does not tell: 403 can also mean maintenance or a rate limit
            self.requests.remember(message)
        refusal = Refusal(message)
        refusal.body = body
        raise refusal from None


# Performs the change, or with `check` only reads. Returns a line for the log. `deadline` is a time.monotonic().
Update = Callable[[Section, Address | None, float, bool], str]


def retry(attempt: Callable[[], str], deadline: float) -> str:
    pause = 0.25
    while True:
        try:
            return attempt()
        except Temporary as failure:
            pause = max(pause, failure.wait)
            if time.monotonic() + pause >= deadline:
                raise
            time.sleep(pause)
            pause = min(2 * pause, 2.0)
        except (LookupError, TypeError, ValueError) as error:
            raise Failure(f"unexpected response from the API ({error!r})") from None


def read_sections(provider: str) -> dict[str, dict[str, str]]:
    """Returns the sections [PROVIDER] and [PROVIDER LABEL]."""
    parser = configparser.ConfigParser(interpolation=None)
    try:
        parser.read_file((line.strip() for line in read_text(SETTINGS).splitlines()), SETTINGS)
    except configparser.MissingSectionHeaderError as error:
        raise SettingsError(f"{SETTINGS}:{error.lineno}: expected a section such as [{provider}]") from None
    except configparser.ParsingError as error:  # its own message quotes the line, which may be a secret
        raise SettingsError(f"{SETTINGS}:{error.errors[0][0]}: expected KEY = VALUE") from None
    except configparser.Error as error:
        raise SettingsError(str(error)) from None
    sections = {name: dict(parser[name]) for name in parser.sections() if name.lower().split()[:1] == [provider]}
    if not sections:
        raise SettingsError(f"{SETTINGS} has no section [{provider}]")
    return sections


def run_section(name: str, values: dict[str, str], keys: set[str], update: Update, vip: Address | None,
                deadline: float) -> int:
    """Without `vip`, the section is only checked."""
    try:
        section, check = Section(name, values, keys), vip is None
        if "vip" in values:
            if vip not in (None, section.address("vip")):
                return os.EX_OK
            vip = section.address("vip")
        log(syslog.LOG_NOTICE, f"[{name}]: {retry(lambda: update(section, vip, deadline, check), deadline)}")
        return os.EX_OK
    except Failure as failure:
        log(syslog.LOG_ERR, f"[{name}]: {failure}")
        return failure.status


def main(provider: str, keys: set[str], update: Update) -> int:
    """Runs `update` for each section when this node takes a VIP. Returns the exit status."""
    deadline, vip = time.monotonic() + RUN_S, None
    if sys.argv[1:] != ["--check"]:
        if sys.argv[1:] or "AEGISLB_EVENT" not in os.environ:
            print(f"usage: {sys.argv[0]} --check\nSet cluster.notify to this program. --check tests {SETTINGS} "
                  "and changes nothing.", file=sys.stderr)
            return os.EX_USAGE
        if (os.environ["AEGISLB_EVENT"], os.environ.get("AEGISLB_STATE")) != ("vip", "taken"):
            return os.EX_OK
        vip = ipaddress.ip_interface(os.environ["AEGISLB_VIP"]).ip
    try:
        sections = read_sections(provider)
    except Failure as failure:
        log(syslog.LOG_ERR, str(failure))
        return failure.status
    # In parallel, so that one failing section does not use up the others' time.
    with ThreadPoolExecutor(len(sections)) as pool:
        return max(pool.map(lambda name: run_section(name, sections[name], keys, update, vip, deadline), sections))
