"""kbroker as a child process. It exits when its standard input closes, as it does if this process dies."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

STOP_SECONDS = 10

NO_ADDRESSES = "it printed no addresses, so it may not be kbroker or may be too old"

PACKED = Path(__file__).parent / "bin" / ("kbroker.exe" if os.name == "nt" else "kbroker")

_running: set[Program] = set()
"""Prevents garbage collection of running programs, which would close their input."""


def find() -> str:
    path = os.environ.get("KBROKER_BIN") or (str(PACKED) if PACKED.exists() else shutil.which("kbroker"))
    if not path:
        raise FileNotFoundError("kbroker binary not found. Install the wheel for this system, or set KBROKER_BIN")
    return path


def _under_exec() -> bool:
    url = os.environ.get("KBROKER_URL")
    return bool(url) and url == os.environ.get("KBROKER_EXEC_URL")


def named_url() -> str | None:
    """The URL of the running broker that the user has selected. Under `kbroker exec`, the program selects one."""
    return None if _under_exec() else os.environ.get("KBROKER_URL") or None


class Program:
    def __init__(self, flags: Sequence[str]) -> None:
        path = find()
        command = [path, "for-tests", *(["--join-exec"] if _under_exec() else []), *flags]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        _running.add(self)
        assert self._process.stdout
        with self._process.stdout as out:
            line = out.readline()
        greeting: Any = json.loads(line) if line.startswith(b"{") else {"error": NO_ADDRESSES}
        if "error" in greeting:
            self.stop()
            raise RuntimeError(f"{path} failed to start: {greeting['error']}")
        self.bootstrap: str = greeting["bootstrap"]
        self.url: str = greeting["url"]
        self.security: dict[str, Any] | None = greeting.get("security")
        self.topics: list[dict[str, Any]] = greeting.get("topics", [])
        """The topics that the broker doesn't create again by itself after a reset."""

    def close_input(self) -> None:
        assert self._process.stdin
        self._process.stdin.close()

    def stop(self) -> None:
        _running.discard(self)
        self.close_input()
        try:
            self._process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()


def _close_all_inputs() -> None:
    for program in _running:
        program.close_input()


if hasattr(os, "register_at_fork"):  # a forked child mustn't keep the broker alive
    os.register_at_fork(after_in_child=_close_all_inputs)
