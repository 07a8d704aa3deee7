"""Named actors: objects whose state the mesh stores, and which any program finds by their name.

In a program, a ``handle`` puts calls into a ``mailbox``; ``opening`` sends the class. On a peer, ``turns`` runs the
calls, with a ``context`` for each. Both ends use ``pickling`` and ``parts``.
"""
