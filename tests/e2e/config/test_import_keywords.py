"""Every HAProxy keyword that the importer accepts is compared with HAProxy, or is listed as having no effect.

The candidates are the words in the importer's source. A candidate is accepted if a line with it gets no `differs`.
"""

import fnmatch
import functools
import re
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import pytest

from harness import actors
from harness.cases import haproxy_cases
from harness.cases.haproxy_keywords import GENERAL, NO_EFFECT, OTHER_SPELLINGS
from harness.cases.haproxy_transports import generator
from harness.labs.haproxy_comparison import import_text

ROOT = Path(__file__).parents[3]
SOURCES = ROOT / "src/ctl/import/haproxy"
SECTIONS = ("global defaults frontend listen backend userlist resolvers peers mailers cache program ring http-errors "
            "log-forward fcgi-app crt-store traces acme log-profile no if unless").split()
SERVERS = "server a 192.0.2.1:80 check cookie a\nserver b 192.0.2.2:80 check cookie b"
BATCH, SEEDS = 100, 500


class Place(NamedTuple):
    template: str  # the lines of a `listen`; KEY is the keyword, and ARG one of `arguments`
    arguments: tuple[str, ...]
    start: str  # a regular expression for the text before the keyword in a line that uses it


PLACES = {
    "directive": Place(f"{SERVERS}\nKEY ARG", ("", "1", "/a", "503 /a", "192.0.2.9", "a:b"), r"^\s*"),
    "option": Place(f"{SERVERS}\noption KEY ARG", ("", "user a"), r"^\s*option "),
    "timeout": Place(f"{SERVERS}\ntimeout KEY ARG", ("1s",), r"^\s*timeout "),
    "stats": Place("stats KEY ARG", ("", "/a", "a:b", "deny"), r"^\s*stats "),
    "balance": Place(f"{SERVERS}\nbalance KEY", ("",), r"^\s*balance "),
    "cookie": Place(f"{SERVERS}\ncookie cPORT insert KEY ARG", ("", "1"), r"^\s*cookie .*"),
    "server": Place("server a 192.0.2.1:80 check ssl verify none KEY ARG",
                    ("", "1", "none", "h1", "TLSv1.3", "str(a)", "http/1.1", "192.0.2.9"),
                    r"^\s*(default-)?server(-template)? .*"),
    "bind": Place("bind 192.0.2.9:PORT ssl crt a.pem KEY ARG", ("", "1", "none", "TLSv1.3"),
                  r"^\s*(bind|ssl-default-bind-options) (.* )?"),
    "http-request": Place(f"{SERVERS}\nhttp-request KEY ARG", ("", "/a", "a b", "location /a", r"^/a(.*) /\1"),
                          r"^\s*http-request "),
    "http-response": Place(f"{SERVERS}\nhttp-response KEY ARG", ("a", "a b", "a b c"), r"^\s*http-(after-)?response "),
    "tcp-request": Place(f"{SERVERS}\ntcp-request content KEY", ("",), r"^\s*tcp-request \w+ "),
    "http-check": Place(f"{SERVERS}\noption httpchk\nhttp-check KEY ARG", ("", "status 200"), r"^\s*http-check "),
    "tcp-check": Place(f"{SERVERS}\noption tcp-check\ntcp-check KEY ARG", ("", "00", "string a"), r"^\s*tcp-check "),
    "fetch": Place(f"{SERVERS}\nhttp-request deny if {{ KEYARG }}", ("", " 1", " /a", "(a) b", " GET", " 192.0.2.1"),
                   r"(\{ |^\s*acl \w+ )(req[._])?"),
    "value": Place(f"{SERVERS}\nhttp-request set-header a %[KEYARG]", ("", "(a)"), r"%(\[(req\.)?)?"),
}


@functools.cache
def candidates() -> list[str]:
    """Returns the words of the string literals that are no messages. A prefix gets "any" in place of "*"."""
    text = "".join(path.read_text() for path in sorted(SOURCES.glob("*.[ch]")))
    text = re.sub(r'"\s*\\?\n\s*"', "", re.sub(r"/\*\s.*?\*/|#include.*?\n", "", text, flags=re.S))
    literals = [s for s in re.findall(r'"((?:[^"\\\n]|\\.)*)"', re.sub(r"'\\?.'", "", text)) if s.count(" ") < 3]
    words = {word for literal in literals for word in re.findall(r"[a-z][a-z0-9_.-]+\*?", literal)}
    return sorted({word.replace("*", "any") for word in words} - set(SECTIONS))


def refusals(lines: list[str]) -> list[str]:
    """Imports each text in a section of its own, and returns its `differs` findings."""
    blocks = [f"listen l{i}\nbind :{i + 1}\n{text}".replace("PORT", str(1000 + i)) for i, text in enumerate(lines)]
    owners = [0, 0] + [i for i, block in enumerate(blocks) for _ in block.split("\n")]
    result = subprocess.run([actors.AEGISCTL, "import", "haproxy", "-"], capture_output=True, text=True, check=False,
                            input="\n".join(["defaults", "mode http", *blocks]))
    assert ": error: " not in result.stderr, result.stderr
    found = [""] * len(lines)
    for number, message in re.findall(r"stdin:(\d+): differs: (.*)", result.stderr):
        found[owners[int(number) - 1]] += message
    return found


def accepted(place: Place) -> set[str]:
    result, left = set(), candidates()
    for argument in place.arguments:
        texts = [place.template.replace("KEY", word).replace("ARG", argument) for word in left]
        found = [message for i in range(0, len(texts), BATCH) for message in refusals(texts[i:i + BATCH])]
        result |= {word for word, message in zip(left, found, strict=True) if not message}
        left = [word for word, message in zip(left, found, strict=True) if message and not re.search(
            f'unknown or not|"{word}" is not supported|cannot test|no such', message)]
    return result


@functools.cache
def generated(seed: int) -> str:
    return generator(seed).configuration()


def is_compared(place: Place, word: str, exits_with_0: Callable[[str], bool]) -> bool:
    uses = re.compile(rf"{place.start}(?<![\w-]){re.escape(word)}(_(beg|end|sub|dir|dom|reg))?(?![\w-])", re.M).search
    cases = (haproxy_cases.PRELUDE + text for name, (text, _) in haproxy_cases.CASES.items()
             if name not in haproxy_cases.APPROXIMATE)
    files = map(generated, range(1, SEEDS + 1))
    return any(map(uses, cases)) or any(uses(text) and exits_with_0(text) for text in files)


@pytest.mark.parametrize("name", PLACES)
def test_accepted_keywords_are_compared_or_have_no_effect(site: actors.Site, name: str) -> None:
    words = accepted(PLACES[name])
    listed = [word for table in (NO_EFFECT, GENERAL, OTHER_SPELLINGS) for word in table.get(name, "").split()]
    exits_with_0 = functools.cache(lambda text: import_text(site, text).returncode == 0)
    assert words
    missing = [word for word in sorted(words) if not any(fnmatch.fnmatch(word, pattern) for pattern in listed)
               and not is_compared(PLACES[name], word, exits_with_0)]
    assert not missing, " ".join(missing)


def test_each_note_is_a_task_or_a_listed_difference() -> None:
    manual = (ROOT / "doc/import.md").read_text()
    text = "".join(path.read_text() for folder in (SOURCES, SOURCES.parent / "keepalived")
                   for path in folder.glob("*.c"))
    subjects = set(re.findall(r'(?:HAP_GENERAL\(|hap_general\([^"]*)"([^"]+)"', text))
    assert subjects and not [subject for subject in subjects if f"\n| {subject} |" not in manual]
    notes = re.findall(r"IMPORT_NOTE,[^;}]*", text)
    assert notes and not [note for note in notes if not re.search("HAP_TASK|HAP_GENERAL|KA_TASK", note)]
