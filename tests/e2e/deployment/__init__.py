"""The deployment test: the packaged product under systemd, with real applications. See README in this folder."""
