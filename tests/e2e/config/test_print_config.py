"""aegislb --print-config: the output means the same, shows the documented defaults and holds no secret."""

import re
import tempfile
from pathlib import Path

import pytest

from harness import examples, reference
from harness.actors import AEGISLB
from harness.reference import ENTRIES, TOP

SAMPLE = 12  # each example costs several processes, so only the long test takes them all
SOURCES = {"files": examples.shipped_files, "corpus": examples.fuzz_corpus,
           "manual": lambda tree: examples.manual(tree, reference)[::SAMPLE],
           "whole_manual": lambda tree: examples.manual(tree, reference)}
SECRET = "hunter2hunter2"
UNITS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000, "k": 1024}
# These defaults depend on the machine, or are printed as the URL that their name stands for.
NOT_COMPARED = {"state_dir", "status.socket", "limits.connections", "acme.directory"}


def printed(file):
    result = examples.run(AEGISLB, file, "--print-config")
    assert result.returncode == 0, file.read_text(errors="replace") + result.stderr
    return result


def unmasked(text):
    """Puts a value in place of each mask."""
    for mask, value in (("***", "x" * 24), ("[*]{3}", "x"), ('"2a2a2a"', '"78"'), ("$masked$", "$salt$")):
        text = text.replace(mask, value)
    return text


def assert_masks_are_refused(file, text):
    """Each line with a mask is an error, even as the only one. The file loads once the masks are replaced."""
    lines = text.splitlines()
    masked = [i for i, line in enumerate(lines) if unmasked(line) != line]
    assert masked
    for i in masked:
        file.write_text("\n".join(line if k == i else unmasked(line) for k, line in enumerate(lines)))
        result = examples.run(AEGISLB, file, "-c")
        assert re.search(rf":{i + 1}: \S+: .*--print-config masked", result.stderr), lines[i]
        assert result.returncode == 78
    file.write_text(unmasked(text))
    return printed(file)


def warnings(result):
    """Leaves out a missing Docker socket, which is reported only if the file names it."""
    return sum("discovery.docker.socket" not in line for line in result.stderr.splitlines())


def explanation(result):
    """Leaves out line numbers, and query values because they are masked."""
    return re.sub(r"(line |\.conf:)\d+|([?&]\w+=)[^&\s]*", r"\1\2N", result.stdout)


def defaults_in(text):
    """Yields the path and the value of each setting that is marked as a default."""
    path = []
    for indent, key, value in re.findall(r"(?m)^( *)(\w+) = (.*)$", text):
        path = [part for part in path if part[0] < len(indent)] + [(len(indent), key)]
        if value.endswith("# default"):
            yield ".".join(key for _, key in path), value.removesuffix(";  # default")


def sites_last(text):
    """An empty `sites` follows the settings that are no defaults, and in a printed file none is."""
    return sorted(text.splitlines(), key=lambda line: line == "sites = [];")


def without_unit(value):
    number = re.fullmatch(r'"(\d+)(ms|[smhdk])"', value)
    return str(int(number[1]) * UNITS[number[2]]) if number else value.strip('"')


def differs_from_reference(path, value):
    """Only a default that the reference gives as a value can be compared."""
    documented = re.findall(r'`(["\[\d][^`]*|true|false)`', ENTRIES[path].default) if path in ENTRIES else []
    return documented and without_unit(value) not in map(without_unit, documented)


@pytest.mark.parametrize("source, queries", [
    ("files", None), ("corpus", 1), ("manual", 2),
    *(pytest.param(source, None, marks=pytest.mark.long) for source in ("corpus", "whole_manual"))])
def test_round_trip(source, queries, tmp_path):
    """A failure for a new key usually means that its table row needs `hides_default`."""
    samples, defaults, count = examples.sample_files(tmp_path), set(), 0
    with tempfile.TemporaryDirectory() as root:  # tmp_path can be too long for a socket
        for file, other_host in examples.loadable(AEGISLB, SOURCES[source](TOP), Path(root), samples):
            first, copy = printed(file), tmp_path / "example.conf"
            copy.write_text(unmasked(first.stdout))
            second = printed(copy)
            assert sites_last(unmasked(second.stdout)) == sites_last(
                unmasked(first.stdout).replace("  # default\n", "\n"))
            assert warnings(second) <= warnings(first), first.stdout + second.stderr
            for query in examples.queries(file.read_text(errors="replace"))[:queries]:
                wanted = other_host if query == examples.OTHER_HOST else examples.run(AEGISLB, file, "--explain", query)
                assert explanation(examples.run(AEGISLB, copy, "--explain", query)) == explanation(wanted), first.stdout
            defaults |= set(defaults_in(first.stdout))
            count += 1
    print(count, "configurations")
    assert count >= len(examples.shipped_files(TOP)) and len(defaults) > 20
    assert not [(path, value) for path, value in defaults
                if path not in NOT_COMPARED and differs_from_reference(path, value)]


def test_short_forms_are_printed_in_full(tmp_path):
    (tmp_path / "a.conf").write_text('''state_dir = "state"; listeners = ( { mode = "http"; bind = 8080;
        auto_ban = { per = "1m"; }; servers = ["127.0.0.1:3000"]; } );''')
    text = printed(tmp_path / "a.conf").stdout
    for line in ('name = "port-8080";', 'backend = "port-8080";', 'name = "127.0.0.1:3000";', 'per = "1m";',
                 f'state_dir = "{tmp_path}/state";', 'interval = "5s";  # default', "retries = 2;  # default"):
        assert line in text


@pytest.mark.parametrize("first", ["", '{ host = "http://b.test"; servers = ["127.0.0.1:3000"]; },'])
def test_the_backend_of_a_folder_leaves_no_trace(tmp_path, first):
    (tmp_path / "a.conf").write_text(f'sites = ( {first} {{ host = "http://a.test"; files = "{tmp_path}"; }} );')
    assert not re.search(r"[(,]\s*\)", printed(tmp_path / "a.conf").stdout)


def test_defaults_that_follow_other_keys_are_not_pinned(tmp_path):
    text = '''dns = { min_ttl = "5m"; }; redis = { address = "redis://127.0.0.1/2"; };
        discovery = { docker = { entrypoint = "https"; socket = "docker.sock"; }; };
        listeners = ( { name = "https"; mode = "http"; bind = 443; routes = ( { backend = "docker:app"; } );
            tls = { certificates = "/etc/site.pem"; client_ca = "/etc/ca.pem"; }; } );'''
    output = printed(examples.install(text, tmp_path, examples.sample_files(tmp_path))).stdout
    assert not re.findall("max_ttl|database|client_auth|entrypoint_tls|placeholder", output)


@pytest.mark.parametrize("mode", ["http", "tcp", "passthrough"])
def test_defaults_that_mean_something_else_when_written_are_left_out(tmp_path, mode):
    """A written `connect`, for example, also limits the TLS handshake with the server."""
    compress = "compress = { };" * (mode == "http")
    (tmp_path / "a.conf").write_text(f'''
        listeners = ( {{ mode = "{mode}"; bind = 8080; servers = ["127.0.0.1:3000"]; {compress} }} );''')
    defaults = dict(defaults_in(printed(tmp_path / "a.conf").stdout))
    assert {"listeners.timeouts.idle", "backends.health.interval"} <= defaults.keys()
    assert not defaults.keys() & {"listeners.timeouts.connect", "listeners.compress.level", "backends.protocol",
                                  "backends.health.timeout"}


def test_secrets_are_masked_and_other_text_is_kept(tmp_path, monkeypatch):
    monkeypatch.setenv("PLAIN", SECRET)
    password_hash = examples.output_of("openssl", "passwd", "-6", "-salt", SECRET, "x").strip()
    (tmp_path / "a.conf").write_text(r'''
        redis = { address = "127.0.0.1:6379"; password = "SECRET"; };
        alerts = { targets = ( { type = "webhook"; url = "https://u:SECRET@127.0.0.1:9/SECRET?a=SECRET"; } ); };
        listeners = ( { mode = "http"; bind = 8080; routes = (
            { path = "/a"; backend = "b"; auth = { entries = ["anna:HASH"]; };
              forward_auth = { url = "http://127.0.0.1:9/verify?key=SECRET"; };
              match = { header = ( { name = "X-Token"; value = ["SECRET"]; },
                                   { name = "Cookie"; regex = "SECRET"; } ); };
              headers = { request_set = ( { name = "Authorization"; value = "SECRET"; },
                  { name = "A"; value = $PLAIN; }, { name = "B"; value = "Bearer SECRET"; },
                  { name = "C"; value = "kept"; } ); }; },
            { respond = { body = "sign in: \"é\xff\\\x24{A}\n"; }; } ); } );
        backends = ( { name = "b"; servers = "127.0.0.1:1"; health = { send = "AUTH SECRET\r\n"; }; } );
        '''.replace("SECRET", SECRET).replace("HASH", password_hash))
    text = printed(tmp_path / "a.conf").stdout
    assert SECRET not in text and password_hash[-20:] not in text
    for kept in ('"kept"', '"anna:', "127.0.0.1:9/verify", r'"sign in: \"é\xff\\\x24{A}\n"'):
        assert kept in text
    assert_masks_are_refused(tmp_path / "b.conf", text)


def test_urls_and_commands_are_masked_in_every_key(tmp_path):
    (tmp_path / "a.conf").write_text('''
        listeners = ( { mode = "http"; bind = 8080; routes = (
            { path = "/a"; backend = "b"; match = { path_regex = "^/a(?:/x=1)?$"; };
              error_pages = { statuses = [401]; redirect = "https://a.example/in?t=SECRET&rd={url}&k=SECRET"; }; },
            { path = "/c"; backend = "c"; }, { path = "/d"; backend = "d"; },
            { respond = { body = "Why? a=b <a href='ftp://u:x/SECRET@a.example/?a=SECRET'>me@a.example"; }; } ); } );
        backends = ( { name = "b"; servers = "127.0.0.1:1"; health = { type = "http"; path = "/up?t=SECRET"; }; },
            { name = "c"; servers = "127.0.0.1:1"; health = { type = "command"; command = "curl -u a:SECRET b"; }; },
            { name = "d"; servers = "127.0.0.1:1"; health = { type = "command"; command = "P=SECRET psql"; }; } );
        '''.replace("SECRET", SECRET))
    text = printed(tmp_path / "a.conf").stdout
    assert SECRET not in text
    for kept in ('"/up?t=***"', "in?t=***&rd={url}&k=***", "\"curl '***'\"", '"^/a(?:/x=1)?$"',
                 "Why? a=b <a href='ftp://***@a.example/?a=***'>me@a.example"):
        assert kept in text
    assert_masks_are_refused(tmp_path / "b.conf", text)


def test_check_data_and_url_tokens_are_refused_when_masked(tmp_path):
    (tmp_path / "a.conf").write_text(f'''listeners = ( {{ mode = "http"; bind = 8080; routes = ( {{ backend = "b";
            forward_auth = {{ url = "http://127.0.0.1:9/{SECRET * 2}/verify"; }}; }} ); }} );
        backends = ( {{ name = "b"; servers = "127.0.0.1:1"; health = {{ type = "http"; method = "POST";
            body = "token={SECRET}"; }}; }} );''')
    assert_masks_are_refused(tmp_path / "b.conf", printed(tmp_path / "a.conf").stdout)


def test_stars_that_are_no_mask_load(tmp_path):
    (tmp_path / "a.conf").write_text('''listeners = ( { mode = "http"; bind = 8080; routes = (
        { path = "/a"; respond = { body = "***"; }; }, { path = "/b"; respond = { body = "*** a?b=c***d ***"; }; },
        { servers = "127.0.0.1:1"; headers = { request_set = { name = "X-Key"; value = "a***b"; }; }; } ); } );''')
    printed(tmp_path / "a.conf")


def test_variables_are_printed_by_name(tmp_path, monkeypatch):
    for name, value in dict(S=SECRET, PIN="zq7", N="1", HOOK=f"/{SECRET}/x", URL="http://u:p@127.0.0.1:9/zq7").items():
        monkeypatch.setenv(name, value)
    (tmp_path / "a.conf").write_text('''workers = ${N}; listeners = ( { mode = "http"; bind = "127.0.0.1:8080";
        routes = ( { backend = "b";
              host = ["a."${PIN},
                      "b.${PIN}"];
              }, { servers = "127.0.0.1:1";
              path = ${HOOK}; rewrite = { add_prefix = "/" ${S} ${PIN}; }; },
            { respond = { body = ${PIN} " and " ${S} "."; }; } ); } );
        backends = ( { name = "b"; servers = "127.0.0.1:1"; } );
        alerts = { targets = ( { type = "webhook"; url = ${URL} "/literal"; } ); };''')
    text = printed(tmp_path / "a.conf").stdout
    assert SECRET not in text and "zq7" not in text and "literal" not in text
    for kept in ("workers = ${N};", '"127.0.0.1:8080"', '["a."${PIN}, "b."${PIN}]', "path = ${HOOK};",
                 '"/"${S}${PIN};', '${PIN}" and "${S}".";'):
        assert kept in text
    assert assert_masks_are_refused(tmp_path / "b.conf", text).stdout == text.replace("  # default\n", "\n")


def test_invalid_file_prints_nothing(tmp_path):
    (tmp_path / "a.conf").write_text("workers = -1; listeners = (); backends = ();")
    result = examples.run(AEGISLB, tmp_path / "a.conf", "--print-config")
    assert (result.returncode, result.stdout) == (78, "") and "a.conf:1: workers" in result.stderr


@pytest.mark.parametrize("data, shown", [(b"AUTH hunter2\r\n", "2a2a2a"), (b"PING", "50:49:4e:47")])
def test_password_in_hexadecimal_is_masked(tmp_path, data, shown):
    (tmp_path / "a.conf").write_text(f'''listeners = ( {{ mode = "tcp"; bind = 8080; default_backend = "b"; }} );
        backends = ( {{ name = "b"; servers = "127.0.0.1:1"; health = {{ send_hex = "{data.hex(":")}"; }}; }} );''')
    assert f'send_hex = "{shown}"' in printed(tmp_path / "a.conf").stdout
