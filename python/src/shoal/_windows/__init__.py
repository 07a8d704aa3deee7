"""Adapts a client on Windows to its peers, which run on Unix. See docs/guides/python/windows.md."""

import sys

ON_WINDOWS = sys.platform == "win32"

#: The remedy for every operation that needs the command ``shoal``.
NO_COMMAND_HINT = (
    'connect to a peer on Linux or in WSL: mesh = shoal.connect("https://HOST:7443", key=KEY, pin=PIN); '
    'to query a local file, load it first: mesh.put("sales.csv", table="shop.sales")'
)
