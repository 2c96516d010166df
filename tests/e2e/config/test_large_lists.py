"""The work of loading or refusing a list grows linearly with its length."""

import re
import shutil
import subprocess

import pytest

from harness.actors import AEGISLB

LAYOUTS = {"one_line": ('"10.{}.{}.1:80"', ", "), "many_lines": ('"10.{}.{}.1:80"', ",\n"),
           "escapes": (r'"10.{}.{}.1\x3a80"', ",\n")}


def instructions(folder, layout, n):
    server, separator = LAYOUTS[layout]
    servers = separator.join(server.format(i // 250, i % 250) for i in range(n))
    (folder / "a.conf").write_text(f'listeners = ( {{ mode = "tcp"; bind = 8080; servers = [\n{servers}]; }} );')
    result = subprocess.run(["valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null",
                             "--vgdb=no", AEGISLB, "-c", "-f", folder / "a.conf"], capture_output=True, text=True)
    assert result.returncode == 78 and "servers" in result.stderr, result.stderr
    return int(re.search(r"I +refs: +([\d,]+)", result.stderr)[1].replace(",", ""))


@pytest.mark.skipif(not shutil.which("valgrind"), reason="needs valgrind")
@pytest.mark.unsanitized("valgrind needs a plain build")
@pytest.mark.parametrize("layout", ["one_line", pytest.param("many_lines", marks=pytest.mark.long),
                                    pytest.param("escapes", marks=pytest.mark.long)])
def test_too_many_servers_are_refused_in_linear_time(tmp_path, layout):
    assert instructions(tmp_path, layout, 40_000) < 4.5 * instructions(tmp_path, layout, 10_000)
