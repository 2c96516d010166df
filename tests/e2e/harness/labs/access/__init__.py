"""Setups for access rules, limits and bans."""
