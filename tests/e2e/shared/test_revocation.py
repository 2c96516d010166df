"""An admin key is replaced on a cluster, one node after the other."""

import pytest

from harness.labs.cluster.shared_lab import Cluster, web

pytestmark = pytest.mark.real_root


def test_a_leaked_key_is_revoked_although_a_node_gets_the_new_one_late(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        first, second = cluster.start(2)
        first.output("mv /etc/aegislb/admin.key /run/leaked.key; aegisctl cluster admin-key new; aegisctl reload")
        leaked, new = first.output("aegisctl cluster admin-key list").split()[:2]
        cluster.settle()
        status, output = first.apply(web())
        assert status == 1 and "lb-02: the revision is signed with a key that is not in" in output
        second.output(f"aegisctl cluster admin-key add {new}; aegisctl reload")
        cluster.settle()
        cluster.must_apply(web())
        cluster.settle()
        for node in cluster.nodes:
            node.output(f"aegisctl cluster admin-key remove {leaked}; aegisctl reload")
        status, output = first.apply(web(mark="leaked"), "--key /run/leaked.key")
        assert status == 1 and "not in cluster.admin_keys" in output and cluster.mark() == "base"
