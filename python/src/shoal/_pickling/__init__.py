"""Serializes functions and values, with the program's own modules, for a peer's Python."""
