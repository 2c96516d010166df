"""Code that the system tests share. See the README in the parent folder."""
