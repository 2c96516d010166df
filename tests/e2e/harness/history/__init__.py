"""Random histories of a node, and their comparison with a fresh start."""
