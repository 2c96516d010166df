"""A scripted apply or rollback needs --yes to restore a removed user or an old password."""

import json
import os

import pytest

from harness.labs.cluster.apply_lab import HASH, SITE, start_operator

GUARDED = SITE % ("one", "users")


@pytest.fixture
def operator(towns):
    return start_operator(towns)


def edit_users(operator, script):
    operator.run("edit", "--force", "web", "users", editor=f"sed -i {script}")


def with_entries(**sites):
    routes = "".join(f'{{ host = "{site}.example"; respond = {{ body = "ok"; }}; '
                     f'auth = {{ entries = {json.dumps([f"{name}:{HASH}" for name in names])}; }}; }},'
                     for site, names in sites.items())
    return GUARDED.replace("routes = (", "routes = (" + routes)


def test_a_script_needs_yes_to_restore_a_user_or_a_password(operator):
    operator.write_users("ann", "bob")
    operator.apply(GUARDED)
    for script in ("/bob/d", "/bob/s/salt/pepper/"):
        edit_users(operator, script)
        numbers = operator.numbers()
        assert "add --yes" in operator.apply(GUARDED, status=1)
        operator.write_users("ann", "bob")  # as after a fresh checkout
        assert "add --yes" in operator.apply(GUARDED, status=1)
        assert "brings back a user" in operator.apply(GUARDED, "--dry-run")
        assert "add --yes" in operator.run("rollback", "--force", status=1)
        assert operator.numbers() == numbers
        assert "brings back a user" in operator.apply(GUARDED, "--yes")

    # An outdated file that only loses a user is applied with a warning.
    edit_users(operator, "'1{p;s/ann/cy/}'")
    assert "is older" in operator.apply(GUARDED)


def test_entries_and_files_older_than_the_history_are_checked_too(operator):
    operator.write_users("ann", "bob")
    operator.apply(with_entries(b=["di", "eve"]))
    operator.apply(with_entries(b=["di"]))
    assert "auth.entries brings back a user" in operator.apply(with_entries(b=["di", "eve"]), status=1)

    edit_users(operator, "/bob/d")
    for _ in range(10):
        operator.run("apply", "--force", "--sign-again")
    assert "add --yes" in operator.apply(with_entries(b=["di"]), status=1)
    os.remove(operator.folder / "users")
    operator.apply(with_entries(b=["di", "fay"]))


def test_a_script_that_restores_nobody_needs_no_yes(operator):
    # The new user of an apply that was rolled back.
    operator.apply(GUARDED)
    operator.write_users("ann", "bob")
    operator.apply(GUARDED)
    operator.run("rollback", "--force")
    assert "brings back" not in operator.apply(GUARDED)

    edit_users(operator, "/bob/d")
    operator.run("rollback", "--force", "--yes")
    operator.run("rollback", "--force")  # removes bob again
    assert "add --yes" in operator.apply(GUARDED, status=1)
    operator.apply(GUARDED, "--yes")

    # A site that returns with its login, and a user who moves to another site.
    operator.apply(with_entries(b=["di", "eve"], c=["fay"]))
    operator.apply(with_entries(b=["di"]))
    assert "brings back" not in operator.apply(with_entries(b=["di"], c=["fay", "eve"]))
    assert "add --yes" in operator.apply(with_entries(b=["di", "eve"], c=["fay", "eve"]), status=1)

    # A new user in a file with a fixed date, as Nix builds it.
    for _ in range(10):
        operator.run("apply", "--force", "--sign-again")
    operator.write_users("ann", "bob", "cy")
    os.utime(operator.folder / "users", (1, 1))
    assert "brings back" not in operator.apply(GUARDED)
