"""Test inputs with their expected results."""
