"""Calls functions on the peers: options, packages, futures and outcomes."""
