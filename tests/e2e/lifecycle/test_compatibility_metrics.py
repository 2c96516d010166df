"""The metric families of the latest release still exist. Their order is not an interface."""

import re
import urllib.request

from harness import release
from harness.actors import AEGISLB
from harness.lab import SLOW
from harness.town import Town

SETTINGS = {
    "http": 'http = { bind = ["*:8081"]; allow = ["10.10.10.0/24"]; };',
    "more": 'alerts = { targets = ( { name = "hook"; type = "webhook"; url = "http://127.0.0.1:9/"; } ); };',
}


def families(folder, program):
    folder.mkdir()
    with Town(folder, balancers=1) as town:
        node = release.start(town.nodes["lb-01"], program, **SETTINGS)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{node.address}:8081/metrics", timeout=10 * SLOW) as response:
            return re.findall(r"^# TYPE (\S+)", response.read().decode(), re.M)


def test_released_metric_families_remain(tmp_path):
    old = families(tmp_path / "old", release.built_tree() / "aegislb")
    new = families(tmp_path / "new", AEGISLB)
    assert "aegislb_alerts_firing" in old and "aegislb_vip_held" in old
    assert sorted(name for name in new if name in old) == sorted(old)
