"""Tells whether nftables can load a synproxy rule here."""

import shutil
import subprocess

PROBE = "table inet probe { chain c { type filter hook input priority 0; synproxy mss 1460 wscale 7; }; }"


def has_synproxy():
    command = ["unshare", "--net", "nft", "-f", "-"]
    return shutil.which("nft") and subprocess.run(command, input=PROBE, text=True, capture_output=True).returncode == 0
