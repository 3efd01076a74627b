"""Requests to the broker's HTTP port. They bypass proxies, and HTTPConnection, which mocks such as VCR.py replace."""

from __future__ import annotations

import asyncio
import base64
import http.client
import json
import string
import sys
from contextlib import ExitStack, suppress
from typing import Any
from urllib.parse import quote, unquote, urlsplit

from ._sockets import connect

__tracebackhide__ = True  # hides these frames from pytest's tracebacks

RESPONSE_SECONDS = 3660
"""How long a response may take. The broker itself times out each wait, after at most an hour."""

BLOCKED_LOOP = (
    "\nThis call blocked the running event loop, so no consumer or producer on that loop could make progress. "
    "Use the fixture async_kafka, or kbroker.AsyncKafka(kafka), and await the call."
)


class Server:
    def __init__(self, url: str) -> None:
        url = url.strip()
        parts = urlsplit(url if "://" in url else "http://" + url)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError("the broker URL must point to its HTTP port, such as http://localhost:9644")
        self.host = parts.hostname
        self._secure = parts.scheme == "https"
        self._port = parts.port or (443 if self._secure else 80)
        self.userinfo, _, self._address = parts.netloc.rpartition("@")
        self._prefix = parts.path.rstrip("/").removesuffix("/v1")
        self.url = f"{parts.scheme}://{self._address}{self._prefix}"
        self._headers = {"Host": self._address, "Content-Type": "application/json"}
        if parts.username:
            credentials = unquote(f"{parts.username}:{parts.password or ''}")
            self._headers["Authorization"] = "Basic " + base64.b64encode(credentials.encode()).decode()

    def open(self, method: str, path: str, body: object = None) -> http.client.HTTPResponse:
        """Sends a request. The connection lasts until the response is closed."""
        content = b"" if body is None else json.dumps(body).encode()
        headers = {**self._headers, "Content-Length": len(content)}
        head = f"{method} {quote(self._prefix + path, safe=string.punctuation)} HTTP/1.1\r\n"
        head += "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        try:
            # The response keeps the connection open.
            with connect(self.host, self._port, secure=self._secure) as connection, ExitStack() as on_error:
                connection.settimeout(RESPONSE_SECONDS)
                with suppress(BrokenPipeError, ConnectionResetError):  # a body that is too large is rejected early
                    connection.sendall(f"{head}\r\n".encode() + content)
                response = on_error.enter_context(http.client.HTTPResponse(connection, method=method))
                response.begin()
                on_error.pop_all()
                return response
        except (OSError, http.client.HTTPException) as error:
            raise ConnectionError(f"failed to reach kbroker at {self.url}: {error!r}") from None

    def call(self, method: str, path: str, body: object = None) -> Any:
        with self.open(method, path, body) as response:
            text = response.read().decode(errors="replace")
        try:
            result = json.loads(text)
        except ValueError:
            raise AssertionError(f"{method} {self.url}{path}: {response.status} {text.strip()[:300]}") from None
        if response.status < 300:
            return result
        allowed = f" (valid values: {', '.join(result['allowed'])})" if result.get("allowed") else ""
        hint = BLOCKED_LOOP if response.status == http.HTTPStatus.GATEWAY_TIMEOUT and _in_event_loop() else ""
        raise AssertionError(f"{result.get('error') or result.get('message') or text}{allowed}{hint}")


def _in_event_loop() -> bool:
    with suppress(RuntimeError):
        return bool(asyncio.get_running_loop())
    with suppress(KeyError, RuntimeError):
        return bool(sys.modules["trio"].lowlevel.current_task())
    return False
