"""Real connections, even while a mock such as httpretty has replaced the contents of the module socket."""

from __future__ import annotations

import _socket
import socket
import ssl
from typing import cast

CONNECT_SECONDS = 10

_REAL = cast("type[socket.socket]", next(c for c in _socket.socket.__subclasses__() if c.__module__ == "socket"))
_wrap_socket = ssl.SSLContext.wrap_socket


def connect(host: str, port: int, *, secure: bool) -> socket.socket:
    # The sockets of gevent and eventlet are real too, and let the service's greenlets run during a wait.
    kind = socket.socket if socket.socket.__module__.startswith(("gevent.", "eventlet.")) else _REAL
    failure = OSError(f"{host} has no address")
    for family, _, _, _, address in _socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM):
        try:
            with kind(family, socket.SOCK_STREAM) as attempt:
                attempt.settimeout(CONNECT_SECONDS)
                attempt.connect(address)
                if secure:
                    return _wrap_socket(ssl.create_default_context(), attempt, server_hostname=host)
                return kind(fileno=attempt.detach())
        except OSError as error:
            failure = error
    raise failure
