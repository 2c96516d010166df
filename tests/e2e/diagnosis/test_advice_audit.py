"""A message that advises weakening a guard must say whom that admits. This reads every string of the C sources."""

import re
from pathlib import Path

import pytest

TOP = Path(__file__).parents[3]
LITERAL = r'"((?:\\.|[^"\\\n])*)"'
TOKEN = re.compile(rf"""/\*.*?\*/|'(?:\\.|[^'])'|((?:{LITERAL}[\s\\]*)+)""", re.S)

WHOM = r"\b(anyone|everyone|(any|every|all) (local )?(client|program|user|process|certificate)|root access)"
WEAKENINGS = [
    r"(?<!no effect with )verify = false",
    r"in discovery.docker.insecure_transports",
    r'client_auth = "(optional|off)"',
    r"add [^;]* to tls.client_ca",
    r"lower tls.min_version|extend tls.ciphers",
    r"\b(add|admit|list|set) [^;:]*\b(accept_proxy|trusted_proxies)",
    r"pass it through unread",
    r"set default_backend|non_tls_backend takes",
    r"(change|add \S+ to|remove \S+ from) (allow|deny|<key> in)",
    r"`unban ",
    r"\b(add|list) [^;]*\.exempt",
    r"raise (<key>.requests|or change <key>|<key> if|rate_limit|limits.connections_per_source)",
    r'set bind = \["\*|write "\*:|listen on 0\.0\.0\.0',
    r"to the socket's group",
    r"lower the sysctl",
    r"does not speak TLS: remove",
    r"remove its passphrase",
    r"forward = false.*remove the key",
]


@pytest.fixture(scope="module")
def messages():
    found = []
    for path in *TOP.glob("src/**/*.[ch]"), *TOP.glob("lib/**/*.[ch]"):
        for token in TOKEN.finditer(path.read_text()):
            text = "".join(re.findall(LITERAL, token[1] or "")).replace('\\"', '"')
            if len(re.findall(r"[a-z]\w*", text)) > 4:  # shorter ones are generated settings
                found.append((path.relative_to(TOP), text))
    return found


@pytest.mark.parametrize("weakening", WEAKENINGS)
def test_advice_says_whom_it_admits(messages, weakening):
    advice = [(path, text) for path, text in messages if re.search(weakening, text)]
    assert advice, "the wording has changed, so update the pattern"
    silent = [f"{path}: {text}" for path, text in advice if not re.search(WHOM, text, re.I)]
    assert not silent, "\n".join(silent)


def test_no_advice_opens_a_guard_completely(messages):
    reckless = r"chmod (0?666|0?777|[ao]\+)|setenforce|--privileged|(disable|turn off) the firewall|0\.0\.0\.0/0"
    assert not [message for message in messages if re.search(reckless, message[1])]


def test_advice_to_publish_files_says_that_all_of_them_must_be_public(messages):
    advice = [(path, text) for path, text in messages if re.search(r"chmod (-\w+ )+(0?666|0?777|[ao]\+)", text)]
    assert advice, "the wording has changed, so update the pattern"
    assert not [(path, text) for path, text in advice if not re.search("(whole folder|all of it) is public", text)]
