"""Actors: objects on the peers that keep their state between calls.

A ``handle`` puts calls into a ``mailbox``, whose thread sends them over a ``connection``.
"""
