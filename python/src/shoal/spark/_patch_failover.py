"""Lets a session go on at another peer when its own is dead or frozen.

PySpark repeats each call that has found its server unavailable. The channel here sends that repeat to the next peer.
"""

from __future__ import annotations

import contextlib
import copy
import functools
import ipaddress
import os
import threading
from collections.abc import Callable
from typing import Any

import grpc  # type: ignore[import-untyped]
from pyspark.sql.connect import proto
from pyspark.sql.connect.client.core import DefaultChannelBuilder, SparkConnectClient

#: A peer counts as frozen if it leaves a ping unanswered for so long.
_SILENCE_MS = 10_000


def apply() -> None:
    connect, initialize = DefaultChannelBuilder.toChannel, SparkConnectClient.__init__

    def to_channel(self: Any) -> Any:
        is_alone = os.environ.get("SHOAL_SPARK_LOCAL", "").partition("/;")[0] == f"sc://{self.endpoint}"
        return connect(self) if is_alone else _FailoverChannel(self, connect)

    @functools.wraps(initialize)
    def initialize_with_peers(self: Any, *args: Any, **options: Any) -> None:
        initialize(self, *args, **options)
        if isinstance(self._channel, _FailoverChannel):
            # The program's first call reports what is wrong.
            with contextlib.suppress(grpc.RpcError):
                self._channel.add_peers(_other_peers(self))

    DefaultChannelBuilder.toChannel, SparkConnectClient.__init__ = to_channel, initialize_with_peers


def _other_peers(client: Any) -> list[str]:
    request = client._config_request_with_metadata()
    request.operation.get_with_default.pairs.append(proto.KeyValue(key="spark.shoal.otherPeers", value=""))
    answer = client._stub.Config(request, metadata=client._builder.metadata())
    return [url for url in answer.pairs[0].value.split(",") if url]


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host == "localhost"


class _FailoverChannel:
    """Sends all calls to one peer, until one of them finds it unavailable."""

    def __init__(self, builder: Any, connect: Callable[[Any], Any]) -> None:
        builder.setChannelOption("grpc.http2.max_pings_without_data", 0)
        for name in ("keepalive_time_ms", "keepalive_timeout_ms", "http2.ping_timeout_ms"):
            builder.setChannelOption(f"grpc.{name}", _SILENCE_MS)
        self._builder, self._connect, self._lock = builder, connect, threading.RLock()
        # A channel connects at its first call.
        self._channels, self._moves = [connect(builder)], 0

    def add_peers(self, urls: list[str]) -> None:
        first = self._builder
        for peer in map(DefaultChannelBuilder, urls):
            if peer.use_ssl == first.use_ssl and (_is_loopback(first.host) or not _is_loopback(peer.host)):
                builder = copy.copy(first)
                # PySpark sends a token without TLS only to the name localhost.
                builder._host = first.host if first.secure and not first.use_ssl else peer.host
                builder._port = peer._port
                self._channels.append(self._connect(builder))

    def close(self) -> None:
        for channel in self._channels:
            channel.close()

    def _method(self, kind: str, *path: Any, **codecs: Any) -> Callable[..., Any]:
        def call(*request: Any, **options: Any) -> Any:
            moves = self._moves
            method = getattr(self._channels[moves % len(self._channels)], kind)(*path, **codecs)
            try:
                answer = method(*request, **options)
            except grpc.RpcError as error:
                self._note_failure(moves, error)
                raise
            return (
                _Responses(answer, functools.partial(self._note_failure, moves)) if kind == "unary_stream" else answer
            )

        return call

    unary_unary = functools.partialmethod(_method, "unary_unary")
    unary_stream = functools.partialmethod(_method, "unary_stream")
    stream_unary = functools.partialmethod(_method, "stream_unary")

    def _note_failure(self, moves: int, error: Any) -> None:
        with self._lock:
            if error.code() == grpc.StatusCode.UNAVAILABLE and moves == self._moves:
                self._moves += 1


class _Responses:
    def __init__(self, call: Any, note_failure: Callable[[Any], None]) -> None:
        self._call, self._note_failure = call, note_failure

    def __getattr__(self, name: str) -> Any:
        return getattr(self._call, name)

    def __iter__(self) -> _Responses:
        return self

    def __next__(self) -> Any:
        try:
            return next(self._call)
        except grpc.RpcError as error:
            self._note_failure(error)
            raise
