"""Setups with several nodes."""
