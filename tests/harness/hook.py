"""A web hook that remembers what it is sent."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


@dataclass
class Hook:
    url: str = ""
    #: The path, headers and body of each request.
    requests: list[tuple[str, Message, bytes]] = field(default_factory=list)
    #: The statuses of the next answers. After them comes 204.
    statuses: list[int] = field(default_factory=list)
    #: The body and further headers of each answer that is an error.
    complaint: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)
    #: Where the path `/moved` redirects to.
    moved_to: str = "/hook"
    #: How long each answer takes.
    delay_seconds: float = 0


@contextmanager
def web_hook() -> Iterator[Hook]:
    hook = Hook()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            hook.requests.append((self.path, self.headers, self.rfile.read(int(self.headers["Content-Length"]))))
            time.sleep(hook.delay_seconds)
            status = 307 if self.path == "/moved" else hook.statuses.pop(0) if hook.statuses else 204
            body, headers = (hook.complaint, hook.headers) if status >= 400 else (b"", {})
            self.send_response(status)
            for header in (headers | {"Location": hook.moved_to, "Content-Length": str(len(body))}).items():
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        hook.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield hook
        finally:
            server.shutdown()
