"""A pair of nodes in simulated time, for acme/test_simulated_year.py."""
