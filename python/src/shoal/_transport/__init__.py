"""Reaches a peer or a local engine over HTTP, and moves to another peer when one is lost."""
