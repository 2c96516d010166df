"""Collects the example configurations of a source tree, and prepares them to load on any machine."""

import grp
import importlib.util
import os
import pwd
import re
import subprocess

from harness.actors import AEGISLB, Authority
from harness.lab import without_installed_folders
from harness.reference import TOP

BLOCK = re.compile(r"^ *```conf\n(.*?)^ *```", re.M | re.S)
SYSTEM_PATH = re.compile(r'"/((?:etc|run|var)/[^"\n]+)"')
OTHER_HOST = "other.example"  # one of the queries for every configuration


def output_of(*command):
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def sample_files(folder):
    """The contents of the files that examples name under /etc, by a pattern for the path. The first match wins."""
    Authority(folder, 0).openssl("req -x509 -nodes -days 90 -subj /CN=example.com -keyout site.key -out site.crt "
                                 "-addext subjectAltName=DNS:example.com " + Authority.KEY)
    (folder / "crl.cnf").write_text("[ca]\ndefault_ca = crl\n[crl]\ndatabase = /dev/null\n")
    return {
        r"\.crl$": output_of("openssl", "ca", "-gencrl", "-config", folder / "crl.cnf", "-cert", folder / "site.crt",
                             "-keyfile", folder / "site.key", "-md", "sha256", "-crldays", "90"),
        r"cluster\.key$": output_of(AEGISLB, "--genkey"),
        r"/tls\.key$": output_of(AEGISLB, "--genkey"),
        r"acme\.json$": '{"letsencrypt": {"Account": null, "Certificates": null}}',
        r"\.(pem|crt|cer|key)$": (folder / "site.crt").read_text() + (folder / "site.key").read_text(),
        r"\.url$": "http://127.0.0.1:9000/hook\n",
        r"\.token$": "123456:token\n",
        r"networks\.conf$": '"192.0.2.0/24",\n',
        r"users|htpasswd": "user:" + output_of("openssl", "passwd", "-6", "secret"),
        r"": "# placeholder\n",
    }


def create_files(root, text, samples):
    (root / "conf.d").mkdir(exist_ok=True)
    for name in SYSTEM_PATH.findall(text):
        is_certificate_folder = re.search(r"/(certs|live|live/[^/]+)/?$", name)
        path = root / name / "site.pem" if is_certificate_folder else root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if name.startswith("etc/"):
            matches = [pattern for pattern in samples if re.search(pattern, str(path.relative_to(root)))]
            path.write_text(samples[matches[0]])
            path.chmod(0o600 if path.suffix == ".key" else 0o700)


def install(text, root, samples):
    """Writes a configuration with its system paths below `root` and the current user as `user`. Returns its path."""
    included = "" if "cluster = {" in text else 'cluster = { bind = "127.0.0.1"; };'
    text = text.replace('@include "/etc/aegislb/cluster.conf"', included)
    if not re.search(r"\bkeys *=", text):
        text = re.sub(r"\bcluster *= *\{", r'\g<0> keys = "/etc/aegislb/cluster.key";', text)
    create_files(root, text, samples)
    text = SYSTEM_PATH.sub(rf'"{root}/\1"', text)
    text = text.replace('"/usr/share/aegislb/notify/', f'"{TOP}/contrib/notify/')
    text = text.replace('"/usr/share/aegislb/acme-sh-hook', f'"{TOP}/contrib/acme/acme-sh-hook')
    text = re.sub(r'\buser *= "aegislb"', f'user = "{pwd.getpwuid(os.getuid()).pw_name}"', text)
    text = re.sub(r'\bgroup *= "aegislb"', f'group = "{grp.getgrgid(os.getgid()).gr_name}"', text)
    (root / "example.conf").write_text(text, errors="surrogateescape")
    return root / "example.conf"


def run(program, file, *arguments):
    return subprocess.run([*without_installed_folders(), program, "-f", file, *arguments], capture_output=True,
                          text=True, errors="surrogateescape")


def shipped_files(tree):
    paths = [*tree.glob("etc/*.conf"), *tree.glob("contrib/debian/*.conf"), *tree.glob("tests/unit/**/*.conf")]
    return [[path.read_text()] for path in sorted(paths)]


def fuzz_corpus(tree):
    """Leaves out the inputs that name a system path, because install() would create whatever they name."""
    texts = (path.read_text(errors="surrogateescape") for path in sorted(tree.glob("tests/fuzz/corpus/config/*")))
    return [[text] for text in texts if all(re.fullmatch(r"[\w/.-]{1,99}", name) and ".." not in name
                                            for name in SYSTEM_PATH.findall(text))]


def reference_of(tree):
    """Returns the release's own module for completing the fragments in its manual. The first release has none."""
    for path in tree.glob("tests/e2e/**/reference.py"):
        spec = importlib.util.spec_from_file_location("released_reference", path)
        module = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(module)
        return module
    return None


def code_blocks(tree, reference):
    """Returns, for each code block of the manual, the complete files that it can stand for."""
    pages = "".join(page.read_text() for page in sorted([*tree.glob("*.md"), *tree.glob("doc/**/*.md")]))
    if not reference:
        return [[block] for block in re.findall(r"(?ms)^```\w*\n(.*?)^```", pages)]
    return [reference.candidates(block) for block in BLOCK.findall(pages)]


def likeliest_first(files, group):
    """Most of these groups do not exist in the default mode, so trying that first would waste a process."""
    prefers_http = group.startswith(("listeners.routes.", "listeners.tls"))
    return sorted(files, key=lambda text: prefers_http and 'mode = "http"' not in text)


def key_examples(reference, is_wanted=lambda group: True):
    """Returns the complete files for the example of each key in the wanted groups."""
    groups = reference.GROUPS if reference else {}
    return [likeliest_first(reference.in_each_mode(entry.example, group), group)
            for group in filter(is_wanted, groups) for entry in groups[group].values()]


def manual(tree, reference):
    """Returns the same for each code block and each key's example."""
    return code_blocks(tree, reference) + key_examples(reference)


def loadable(program, examples, root, samples):
    """Installs and yields the first file of each example that `program` loads, with its --explain OTHER_HOST."""
    for texts in examples:
        for text in texts:
            file = install(text, root, samples)
            if (result := run(program, file, "--explain", OTHER_HOST)).returncode == 0:
                yield file, result
                break


def queries(text):
    """Returns arguments for --explain that reach the routes of a configuration."""
    def values(keys, pattern):
        lists = re.findall(rf"\b(?:{keys})\s*[=:]([^;]*)", text)
        return sorted(set(re.findall(f'"({pattern})"', "".join(lists))))
    hosts = [host.replace("*", "any") for host in values("host|sni", r"[\w*][\w.-]*")] + [OTHER_HOST]
    return hosts + [host + path for host in hosts[:3] for path in values("path|path_prefix", r"/[\w/.-]*")]
