"""An HTTP proxy in front of one server on loopback. It records every request, and spoils those that a test names."""

from __future__ import annotations

import http.client
import socket
import threading
import urllib.parse
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


@dataclass(frozen=True)
class Request:
    method: str
    #: The path and the query string, as they were sent.
    target: str
    #: With names in lower case.
    headers: dict[str, str]
    body: bytes

    @property
    def path(self) -> str:
        return urllib.parse.unquote(self.target.partition("?")[0])

    @property
    def lists(self) -> bool:
        return "list-type=" in self.target or "comp=list" in self.target

    @property
    def reads(self) -> bool:
        """Whether it asks for bytes of a file."""
        return self.method == "GET" and not self.lists

    def without(self, *names: str) -> Request:
        return replace(self, headers={name: value for name, value in self.headers.items() if name not in names})


@dataclass(frozen=True)
class Response:
    status: int
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    #: Breaks the connection after so many bytes of the body.
    breaks_after: int | None = None


Forward = Callable[[Request], Response]
#: Answers a request, with the means to ask the real server. `None` closes the connection without an answer.
Fault = Callable[[Request, Forward], Response | None]


@dataclass
class Rule:
    fault: Fault
    when: Callable[[Request], bool]
    #: How many requests it spoils; `None` is all.
    times: int | None
    applied: int = 0


class FaultyProxy(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 256

    def __init__(self, server_port: int) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.behind = server_port
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        self.lock = threading.Lock()
        self.rules: list[Rule] = []
        self.requests: list[Request] = []
        #: The bytes of files that the server has sent.
        self.read_bytes = 0

    def inject(self, fault: Fault, when: Callable[[Request], bool] = lambda _: True, times: int | None = None) -> Rule:
        rule = Rule(fault, when, times)
        with self.lock:
            self.rules.append(rule)
        return rule

    def reset(self) -> None:
        with self.lock:
            self.rules, self.requests, self.read_bytes = [], [], 0

    def reads(self) -> list[Request]:
        return [request for request in self.requests if request.reads]

    def answer(self, request: Request) -> Response | None:
        with self.lock:
            self.requests.append(request)
            rule = next((it for it in self.rules if it.applied != it.times and it.when(request)), None)
            if rule:
                rule.applied += 1
        return rule.fault(request, self.forward) if rule else self.forward(request)

    def forward(self, request: Request) -> Response:
        # The header `Host` stays, since signatures cover it.
        connection = http.client.HTTPConnection("127.0.0.1", self.behind)
        try:
            connection.request(request.method, request.target, request.body or None, request.without("expect").headers)
            answer = connection.getresponse()
            response = Response(answer.status, {k.lower(): v for k, v in answer.getheaders()}, answer.read())
        finally:
            connection.close()
        with self.lock:
            self.read_bytes += len(response.body) if request.reads else 0
        return response


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: FaultyProxy

    def handle(self) -> None:
        # A client may be killed, or lose interest.
        with suppress(ConnectionError):
            super().handle()

    def relay(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        body = self.rfile.read(int(headers.get("content-length", 0)))
        response = self.server.answer(Request(self.command, self.path, headers, body))
        if response is not None:
            self.send(response)
        if response is None or response.breaks_after is not None:
            self.close_connection = True
            with suppress(OSError):
                self.connection.shutdown(socket.SHUT_RDWR)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = do_CONNECT = relay

    def send(self, response: Response) -> None:
        headers = {k: v for k, v in response.headers.items() if k not in ("connection", "transfer-encoding")}
        if self.command != "HEAD":
            headers["content-length"] = str(len(response.body))
        self.send_response_only(response.status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(response.body[: response.breaks_after])

    def log_message(self, format: str, *args: object) -> None:
        pass


@contextmanager
def serving(server: ThreadingHTTPServer) -> Iterator[None]:
    threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
    try:
        yield
    finally:
        server.shutdown()
        server.server_close()


def refuse(status: int, code: str, **headers: str) -> Fault:
    """Answers with an error as S3 words it, and does not ask the server."""
    body = f"<Error><Code>{code}</Code><Message>said by the faulty proxy</Message></Error>".encode()
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    return lambda _request, _forward: Response(status, {"content-type": "application/xml", **named}, body)


def break_body(request: Request, forward: Forward) -> Response:
    """Sends half of the body, and breaks the connection."""
    response = forward(request)
    return replace(response, breaks_after=len(response.body) // 2)


def shorten_body(request: Request, forward: Forward) -> Response:
    """Sends half of the body as if that were all of it."""
    response = forward(request)
    return replace(response, body=response.body[: len(response.body) // 2])


def lose_request(_request: Request, _forward: Forward) -> None:
    """Closes the connection before the server has seen the request."""


def lose_answer(request: Request, forward: Forward) -> None:
    """Lets the server do what it is asked, and closes the connection."""
    forward(request)


def fail_afterwards(request: Request, forward: Forward) -> Response | None:
    """Lets the server do what it is asked, and answers with a 500."""
    forward(request)
    return refuse(500, "InternalError")(request, forward)


def ignore_ranges(request: Request, forward: Forward) -> Response:
    """Sends whole files. Only for requests that need no signature."""
    return forward(request.without("range", "authorization"))


def small_pages(request: Request, forward: Forward) -> Response:
    """Lists two names a page. Only for a public bucket, since no signature fits the changed request."""
    target = "&".join(part for part in request.target.split("&") if not part.startswith("max-keys="))
    return forward(replace(request.without("authorization"), target=f"{target}&max-keys=2"))
