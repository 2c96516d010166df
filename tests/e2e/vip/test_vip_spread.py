"""cluster.spread_vips with real processes. tests/unit/lib/elect/spread_test.c covers the rules."""

from harness.lab import wait_until

ADDRESSES = {f"10.10.10.{200 + n}" for n in range(6)}
VIPS = ", ".join(f'{{ address = "{address}/24"; interface = "eth0"; }}' for address in sorted(ADDRESSES))


def wait_spread(nodes):
    def is_even():
        held = [node.addresses() & ADDRESSES for node in nodes]
        return set.union(*held) == ADDRESSES and {len(some) for some in held} == {len(ADDRESSES) // len(nodes)}
    wait_until(is_even, 30, f"an even spread over {len(nodes)} balancers")


def test_vips_are_even_after_a_failure_and_after_the_return(towns):
    town = towns.make(3, vips=f"vips = ( {VIPS} ); spread_vips = true;")
    nodes = town.start()
    wait_spread(nodes)
    nodes[0].kill()
    wait_spread(nodes[1:])
    nodes[0].start()
    wait_spread(nodes)
    for address in ADDRESSES:
        town.wait_answer(address)
