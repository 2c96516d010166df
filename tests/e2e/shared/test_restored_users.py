"""A scripted apply needs --yes to restore a removed user or an old password."""

import os

import pytest

from harness.labs.cluster.apply_lab import HASH, SITE, start_operator

GUARDED = SITE % ("one", "users")


@pytest.fixture
def operator(towns):
    return start_operator(towns)


def edit_users(operator, script):
    operator.run("edit", "--force", "web", "users", editor=f"sed -i {script}")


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
        assert operator.numbers() == numbers
        assert "brings back a user" in operator.apply(GUARDED, "--yes")

    # An outdated file that only loses a user is applied with a warning.
    edit_users(operator, "'1{p;s/ann/cy/}'")
    assert "is older" in operator.apply(GUARDED)


def test_entries_and_files_older_than_the_history_are_checked_too(operator):
    def text(*names):
        entries = ", ".join(f'"{name}:{HASH}"' for name in names)
        return GUARDED.replace("routes = (", 'routes = ( { host = "b.example"; respond = { body = "b"; }; '
                               f"auth = {{ entries = [{entries}]; }}; }},")
    operator.write_users("ann", "bob")
    operator.apply(text("di", "eve"))
    operator.apply(text("di"))
    assert "auth.entries brings back a user" in operator.apply(text("di", "eve"), status=1)

    edit_users(operator, "/bob/d")
    for _ in range(10):
        operator.run("apply", "--force", "--sign-again")
    assert "add --yes" in operator.apply(text("di"), status=1)
    os.remove(operator.folder / "users")
    operator.apply(text("di", "fay"))
