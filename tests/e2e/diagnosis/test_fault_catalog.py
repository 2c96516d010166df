"""After one failed request, `diagnose` names the cause and a remedy, and that remedy cures it."""

import re
from pathlib import Path

import pytest

from harness.cases.faults import FAULTS
from harness.lab import wait_until
from harness.labs.cluster.mirror_lab import Bed
from harness.labs.diagnosis_lab import DiagnosisLab, advice_in
from harness.labs.endpoints import loopback_namespace

SOURCE = Path(__file__).parents[3] / "lib/cause/cause.c"
# The last three are in protection/test_stalled_clients.py, sandbox/test_late_keeper.py and files/test_file_access.py.
OWN_TESTS = {"vip_moved", "mirror_stalled", "client_stalled", "keeper_busy", "rewrite_refused"}


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with loopback_namespace() as namespace, DiagnosisLab(namespace, tmp_path_factory.mktemp("faults")) as made:
        yield made
        made.release()


def is_served(lab, settings):
    client, action = settings.pop("client", {}), settings.pop("action", None)
    lab.configure(**settings)
    if action:
        action(lab)
    return client(lab) if callable(client) else lab.get(**client)


def finding(report, words):
    found = [text for text in report.partition("found:\n")[2].split("  - ") if words in text]
    assert found, report
    return found[0]


def test_every_cause_has_an_entry():
    causes = set(re.findall(r'\[END_\w+\] = \{"..", "(\w+)"', SOURCE.read_text()))
    assert len(causes) > 60 and len(FAULTS) >= 50
    assert causes == {fault.cause for fault in FAULTS if fault.cause} | OWN_TESTS


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.name)
def test_fault_is_diagnosed(lab, fault):
    if fault.skip:
        pytest.skip(fault.skip)
    lab.select(fault.name)
    assert not is_served(lab, dict(fault.broken))
    if fault.cause:
        failure = wait_until(lambda: next((f for f in lab.own_failures() if f["cause"] == fault.cause), None),
                             what=f"{fault.cause} in `show failures`")
        assert failure["key"] == fault.key
    report = lab.diagnose(fault.path)
    print(report)
    assert "no problem found" not in report
    text = finding(report, f"({fault.cause})" if fault.cause else fault.advice)
    assert fault.advice in (advice_in(text) if fault.cause else text)
    assert not fault.key or fault.key in text

    lab.release()
    lab.is_fixed = True
    assert is_served(lab, {**fault.broken, **fault.fixed})


def test_vip_moved(tmp_path):
    with Bed(tmp_path, balancers=2, mirror="", profile="slow") as bed:
        link = bed.open()
        bed.give_to(bed.second)
        link.wait_reset()
        report = wait_until(lambda: "(vip_moved) on lb-01" in (text := bed.second.ask("diagnose tcp")) and text)
        assert "mirror = true" in finding(report, "(vip_moved)")

    (tmp_path / "fixed").mkdir()
    with Bed(tmp_path / "fixed", balancers=2, profile="slow") as bed:
        link = bed.open()
        wait_until(lambda: bed.first.cluster()["mirroring"]["confirmed"] == 1, 30, "a copy on the standby")
        bed.give_to(bed.second)
        link.exchange()


@pytest.mark.long
def test_mirror_stalled(tmp_path):
    with Bed(tmp_path) as bed:
        link = bed.open()
        bed.wait_mirrored(link)
        rule = f"tcp dport {link.client.getsockname()[1]} ip length > 1000 drop"
        bed.run("client", "nft", "table inet t { chain c { type filter hook input priority 0; %s; }; }" % rule)
        link.server.send(bytes(5000))
        link.wait_reset(60)
        assert "mirror = false" in finding(bed.first.ask("diagnose tcp"), "(mirror_stalled)")

        bed.first.write(mirror="mirror = false;")
        assert "rror" not in bed.first.ask("reload")
        bed.open().exchange(5000)
