"""Ready-made setups: aegislb with the peers and configuration for one feature."""
