"""Clients, servers and mocks that talk to aegislb."""
