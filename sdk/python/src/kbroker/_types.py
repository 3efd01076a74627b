"""Argument and result types. Results use the field names of the control API."""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Literal, TypeAlias, TypedDict

Duration: TypeAlias = float | timedelta | str
"""Seconds, a timedelta, or text such as "500ms" and "7d"."""

Data: TypeAlias = bytes | str | Mapping[str, Any] | Sequence[Any] | float | None
"""A key or value: bytes and text are written as they are, None is null, and anything else becomes JSON."""


class Condition(TypedDict, total=False):
    """What to wait for. All conditions must hold at the same time."""

    topic: str
    partition: int
    records: int
    end_offset: int
    group: str
    state: str
    members: int
    assigned: int
    positions: bool
    lag: int
    committed: int
    client: str


class Requests(TypedDict, total=False):
    """Selects requests."""

    api: str
    topic: str
    partition: int
    group: str
    transactional_id: str
    client_id: str
    broker: int
    error: str


class Rule(Requests, total=False):
    """Which requests fail, and how. It hits one request, or `times` requests; 0 means all."""

    version: int
    key: str
    value: str
    contains: str
    headers: Sequence[Mapping[str, str]]
    times: int
    skip: int
    probability: float
    seed: int
    delay: Duration
    jitter: Duration
    bandwidth: int
    throttle: Duration
    close: Literal["before", "after"]
    no_answer: bool
    observe: bool


class Member(TypedDict):
    id: str
    clientId: str
    host: str
    partitions: dict[str, list[int]]


class GroupPartition(TypedDict):
    topic: str
    partition: int
    committed: int
    endOffset: int
    lag: int


class Group(TypedDict):
    id: str
    state: str
    members: list[Member]
    partitions: list[GroupPartition]
    lag: int


ScenarioName: TypeAlias = Literal["redelivery", "rebalance", "offset-gaps", "late-partition", "rejected-batch"]
"""A situation that Kafka produces in production."""


class Evidence(TypedDict):
    """A range of offsets that a scenario has affected."""

    what: str
    topic: str
    partition: int
    firstOffset: int
    lastOffset: int


class ScenarioState(TypedDict):
    """What a scenario has done. The summary says what has happened, or what the scenario is waiting for."""

    name: ScenarioName
    tookEffect: bool
    inProgress: bool
    ended: bool
    summary: str
    evidence: list[Evidence]


class ClientWarning(TypedDict):
    """A probable mistake of a client. The message says what happened, and the advice what to change."""

    kind: str
    message: str
    advice: str


class Due(TypedDict):
    """The events that a clock advance triggered."""

    summary: str
    membersExpired: int
    rebalances: int
    transactionsAborted: int
    locksEnded: int
    segmentsDeleted: int
    logsCompacted: int
    offsetsExpired: int
    groupsExpired: int
    producersExpired: int
    transactionalIdsExpired: int
    tokensExpired: int


@dataclass(frozen=True)
class Record:
    partition: int
    offset: int
    timestamp: str
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]
    decoded: Mapping[str, Any] | None = None
    """For a value that was written with a schema: `json`, `schemaId` and `type`, and `error` if it is invalid."""

    @property
    def text(self) -> str | None:
        """The value as text."""
        return None if self.value is None else self.value.decode()

    def json(self) -> Any:
        """The value as JSON. Avro and Protobuf values are decoded with their schema."""
        if self.decoded and "error" in self.decoded:  # `json` may then have the part that could be decoded
            raise AssertionError(self.decoded["error"])
        if self.decoded:
            return self.decoded["json"]
        return None if self.value is None else json.loads(self.value)


def record_of(given: dict[str, Any]) -> Record:
    headers = [(header["key"], bytes_of(header.get("value"))) for header in given.get("headers") or []]
    key, value = bytes_of(given.get("key")), bytes_of(given.get("value"))
    return Record(
        given["partition"], given["offset"], given["timestamp"], key, value, headers, given.get("decodedValue")
    )


def bytes_of(given: str | dict[str, str] | None) -> bytes | None:
    if isinstance(given, dict):
        return base64.b64decode(given["base64"])
    return None if given is None else given.encode()


def data_json(data: Data) -> str | dict[str, str] | None:
    if isinstance(data, bytes | bytearray | memoryview):
        return {"base64": base64.b64encode(data).decode()}
    return data if data is None or isinstance(data, str) else json.dumps(data)


def duration_text(duration: Duration) -> str:
    if isinstance(duration, timedelta):
        duration = duration.total_seconds()
    return duration if isinstance(duration, str) else f"{duration:f}s"


def fields(named: Mapping[str, Any]) -> dict[str, Any]:
    """Keyword arguments as the control API expects them: in camel case, durations as text, and without None."""
    result = {}
    for name, value in named.items():
        if value is not None:
            first, *others = name.split("_")
            is_duration = name in ("advance", "delay", "jitter", "throttle", "timeout")
            result[first + "".join(map(str.title, others))] = duration_text(value) if is_duration else value
    return result
