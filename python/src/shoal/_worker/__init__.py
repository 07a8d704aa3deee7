"""Runs functions on the peers: this folder goes along with the job, and their own Python runs it.

It needs nothing there but pyarrow and cloudpickle. The process that a peer starts is a
``supervisor``. It starts a ``runner`` for each program, which makes the calls, each in a
``scope`` of its own. So a call that crashes ends a runner, and its task is still answered.
"""
