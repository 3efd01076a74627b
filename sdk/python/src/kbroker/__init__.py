"""A Kafka-compatible broker for tests. With pytest, use the fixture `kafka` or `async_kafka`; else call `start()`."""

from ._async import AsyncFault, AsyncKafka
from ._kafka import Baseline, Fault, Kafka, start
from ._security import Security, SecurityProtocol
from ._types import ClientWarning, Data, Due, Duration, Group, Record, ScenarioName, ScenarioState

__all__ = [
    "AsyncFault",
    "AsyncKafka",
    "Baseline",
    "ClientWarning",
    "Data",
    "Due",
    "Duration",
    "Fault",
    "Group",
    "Kafka",
    "Record",
    "ScenarioName",
    "ScenarioState",
    "Security",
    "SecurityProtocol",
    "start",
]
