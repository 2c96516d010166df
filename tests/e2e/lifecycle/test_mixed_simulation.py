"""The cluster simulator, with the latest release's lib/gossip and lib/elect linked in beside this version's.

Each simulated node runs one of the two. In ordinary seeds every start picks again, so restarts upgrade and roll back.
"""

import os
import re
import shutil
import subprocess

import pytest

from harness import release
from harness.release import SOURCE

SEEDS, LONG_SEEDS = int(os.environ.get("AEGISLB_SEEDS", "40")), 100
INVARIANTS = "tests/unit/lib/elect/invariants"
PROTOTYPE = r"(?m)^([a-z][\w ]*?[ *])((?:gossip|elect)_\w+)\(\s*((?:const )?struct (?:gossip|elect) \*[^;{]*)\);"

# An instance of the release has the lowest bit of its pointer set. An election follows its node's gossip.
DISPATCH = """
#include "elect/elect.h"
#include "gossip/gossip.h"
#include "invariants.h"
#include <stdio.h>
#include <string.h>
#define IS_OLD(p) ((uintptr_t)(p) & 1)
#define FLIP(p) ((void *)((uintptr_t)(p) ^ 1))
static bool is_old;
static unsigned starts[2];
__attribute__((destructor)) static void report(void) { printf("starts: %u new, %u old\\n", starts[0], starts[1]); }
__typeof__(gossip_new) old_gossip_new, __real_gossip_new;
__typeof__(elect_new) old_elect_new, __real_elect_new;
struct gossip *__wrap_gossip_new(const struct gossip_config *c, struct gossip_time t)
{
    is_old = strcmp(c->version, "old") == 0;
    starts[is_old]++;
    return is_old ? FLIP(old_gossip_new(c, t)) : __real_gossip_new(c, t);
}
struct elect *__wrap_elect_new(const struct elect_config *c, struct mono now)
{
    return is_old ? FLIP(old_elect_new(c, now)) : __real_elect_new(c, now);
}
"""


def run(*command):
    result = subprocess.run(list(map(str, command)), capture_output=True, text=True)
    assert result.returncode == 0, (result.stdout + result.stderr)[-4000:]
    return result.stdout


def wrapper(result, name, parameters, is_released):
    """Route a call by its instance. Public structs only grow at their ends, so the release's results are cleared."""
    first, *rest = re.findall(r"(\w+)(?:\[\w*\])?\s*(?:,|$)", parameters)
    give = "" if result.strip() == "void" else "return "
    clear = "memset(ret, 0, sizeof *ret);" if re.search(r"struct \w+ \*ret$", parameters) else ""
    nothing = give and f"return ({result}){{0}};"
    old = f"{give}old_{name}({', '.join([f'FLIP({first})', *rest])});" if is_released else nothing
    return (f"__typeof__({name}) old_{name}, __real_{name};\n{result} __wrap_{name}({parameters})\n"
            f"{{ if (IS_OLD({first})) {{ {clear} {old} }} else {give}__real_{name}({', '.join([first, *rest])}); }}\n")


def compile_with(tree, libraries, output, *arguments):
    """Compile these libraries of a source tree. This version's archives may need a sanitizer's runtime."""
    (output.parent / "config-build.h").touch()  # the simulator uses no optional feature
    sources = [path for name in libraries for path in sorted(tree.glob(f"lib/{name}/*.c"))]
    sources.append(tree / f"{INVARIANTS}.c")
    run("cc", "-std=gnu17", "-D_GNU_SOURCE", f"-I{tree}/lib", f"-I{output.parent}", "-o", output, *sources, *arguments)


@pytest.fixture(scope="module")
def simulator(tmp_path_factory):
    if not all(map(shutil.which, ("cc", "ld", "nm", "objcopy"))):
        pytest.skip("linking the simulator needs a compiler and binutils")
    tree, folder = release.built_tree(), tmp_path_factory.mktemp("sim")
    old = folder / "old.o"
    compile_with(tree, [], old, "-r", "-nostdlib", "-Wl,--whole-archive", tree / "lib/libgossip.a",
                 tree / "lib/libelect.a", "-Wl,--no-whole-archive", tree / "lib/libbase.a")
    names = [line.split()[-1] for line in run("nm", "--defined-only", "--extern-only", old).splitlines()]
    run("objcopy", *(f"--redefine-sym={name}=old_{name}" for name in names), old)

    shutil.copy(SOURCE / f"{INVARIANTS}.h", folder)
    paths = "lib/gossip/gossip.h", "lib/elect/elect.h", f"{INVARIANTS}.h"
    headers = "".join((SOURCE / path).read_text() for path in paths)
    functions = re.findall(PROTOTYPE, headers)
    (folder / "dispatch.c").write_text(DISPATCH + "".join(wrapper(*f, f[1] in names) for f in functions))
    wrapped = ["gossip_new", "elect_new", *(name for _, name, _ in functions)]
    compile_with(SOURCE, ["gossip", "elect", "hostmatch", "base"], folder / "sim",
                 *SOURCE.glob("tests/sim/*.c"), folder / "dispatch.c", old,
                 *(f"-Wl,--wrap={name}" for name in wrapped), "-lsodium")
    return folder / "sim"


@pytest.mark.parametrize("skipped, count", [(0, SEEDS), pytest.param(SEEDS, LONG_SEEDS, marks=pytest.mark.long)])
@pytest.mark.parametrize("mode, divisor", [("--seeds", 1), ("--identities", 5), ("--gaps", 1), ("--provider", 2)])
def test_the_invariants_hold_in_a_mixed_cluster(simulator, mode, divisor, skipped, count):
    output = run(simulator, mode, 1 + skipped // divisor, count // divisor)
    assert re.search(r"starts: [1-9]\d* new, [1-9]\d* old", output), output
    print(output)
