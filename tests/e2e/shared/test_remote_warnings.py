"""A node's status has room for one warning, but `apply` reports all that the operator must act on."""

import pytest

from harness.faults.rig import write_certificate
from harness.lab import wait_until
from harness.labs.cluster.shared_lab import Cluster, site, web

pytestmark = pytest.mark.real_root
MIRRORED = '{ name = "db"; mode = "tcp"; bind = ["*:5432"]; servers = ["10.10.10.103:5432"]; mirror = true; }'
SHOP = '{ host = "shop.test"; respond = { body = "shop"; }; }'
DENY = 'deny = ["192.0.2.0/24"];'


def nodes_with(output, words):
    """Returns the names at the start of the warnings that have these words, with repetitions."""
    return sorted(name for line in output.splitlines() if line.startswith("warning: lb-") and words in line
                  for name in line.split(": ")[1].split(", "))


def test_no_warning_of_another_node_hides_a_loss_a_restart_or_a_missing_certificate(tmp_path):
    with Cluster(tmp_path, balancers=2, backends=1) as cluster:
        first, second = cluster.start(2)
        cluster.must_apply(web(site("old"), https=DENY), "--force")
        write_certificate(cluster.folder / "shop.pem", "shop.test")
        install = ("install -m 600 -o aegislb /dev/stdin /etc/aegislb/certs/z.pem",
                   (cluster.folder / "shop.pem").read_text())
        first.output(*install)

        output = first.apply(web(SHOP, listeners=MIRRORED), "--dry-run")[1]
        assert nodes_with(output, "`mirror`") == ["lb-01", "lb-02"], output
        assert nodes_with(output, "no certificate") == ["lb-02"], output
        assert output.count("old.example.org is removed") == 1, output

        second.configure("web", 'sites = ( { host = "a.example.org"; respond = { body = "local"; }; } );')
        second.output("aegisctl reload")
        wait_until(lambda: "a.example.org" in first.problems().get("cluster", ""), 30, "the different configurations")
        output = first.apply(web(site("old"), SHOP, listeners=MIRRORED), "--dry-run")[1]
        assert nodes_with(output, "a.example.org loses") == ["lb-02"], output
        assert nodes_with(output, "`mirror`") == ["lb-01", "lb-02"], output
        assert nodes_with(output, "no certificate") == ["lb-02"], output
