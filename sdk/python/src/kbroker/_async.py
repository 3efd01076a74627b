"""The same calls for coroutines. Each runs in a thread, so that a service on the test's event loop keeps running."""

from __future__ import annotations

import asyncio
import functools
import threading
from collections.abc import AsyncIterator, Callable, Coroutine
from concurrent.futures import Future
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

from ._kafka import Fault, Kafka
from ._types import Duration, Rule

if TYPE_CHECKING:
    from typing_extensions import Unpack

__tracebackhide__ = True  # hides these frames from pytest's tracebacks

P = ParamSpec("P")
T = TypeVar("T")


async def in_thread(call: Callable[[], T]) -> T:
    """Runs a blocking call. It uses its own thread, so a cancelled wait doesn't delay the loop's shutdown."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:  # another backend of anyio
        from anyio import to_thread

        return await to_thread.run_sync(call, abandon_on_cancel=True)
    result: Future[T] = Future()
    result.set_running_or_notify_cancel()

    def run() -> None:
        try:
            result.set_result(call())
        except Exception as error:
            result.set_exception(error)

    threading.Thread(target=run, name="kbroker", daemon=True).start()
    return await asyncio.wrap_future(result)


def _awaitable(
    method: Callable[Concatenate[Kafka, P], T],
) -> Callable[Concatenate[AsyncKafka, P], Coroutine[Any, Any, T]]:
    async def call(self: AsyncKafka, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await in_thread(lambda: method(self.sync, *args, **kwargs))

    functools.update_wrapper(call, method)
    return call


class AsyncKafka:
    """`Kafka` for asyncio and anyio: `await kafka.records("orders", 1)`."""

    def __init__(self, kafka: Kafka) -> None:
        self.sync = kafka
        """The same broker with blocking calls."""
        self.bootstrap, self.url, self.registry_url = kafka.bootstrap, kafka.url, kafka.registry_url
        self.security = kafka.security

    def __repr__(self) -> str:
        return repr(self.sync)

    @property
    def client_config(self) -> dict[str, Any]:
        """Connection settings for confluent-kafka."""
        return self.sync.client_config

    @property
    def registry_config(self) -> dict[str, Any]:
        """Settings for confluent-kafka's registry client."""
        return self.sync.registry_config

    @property
    def client_kwargs(self) -> dict[str, Any]:
        """Connection arguments for aiokafka and kafka-python."""
        return self.sync.client_kwargs

    advance = _awaitable(Kafka.advance)
    broker = _awaitable(Kafka.broker)
    call = _awaitable(Kafka.call)
    caught_up = _awaitable(Kafka.caught_up)
    clean = _awaitable(Kafka.clean)
    clear_requests = _awaitable(Kafka.clear_requests)
    count_requests = _awaitable(Kafka.count_requests)
    create_topic = _awaitable(Kafka.create_topic)
    evict = _awaitable(Kafka.evict)
    group = _awaitable(Kafka.group)
    leader = _awaitable(Kafka.leader)
    produce = _awaitable(Kafka.produce)
    records = _awaitable(Kafka.records)
    register_schema = _awaitable(Kafka.register_schema)
    report = _awaitable(Kafka.report)
    scenarios = _awaitable(Kafka.scenarios)
    start_scenario = _awaitable(Kafka.start_scenario)
    wait = _awaitable(Kafka.wait)
    warnings = _awaitable(Kafka.warnings)

    @asynccontextmanager
    async def fail(self, **rule: Unpack[Rule]) -> AsyncIterator[AsyncFault]:
        """Makes requests fail until the end of the `async with` block."""
        with await in_thread(lambda: self.sync.fail(**rule)) as fault:  # removal doesn't wait for clients
            yield AsyncFault(fault)

    @asynccontextmanager
    async def frozen(self) -> AsyncIterator[AsyncKafka]:
        """Stops the broker's clock until the end of the `async with` block, so that only `advance` moves it."""
        with self.sync.frozen():
            yield self

    @asynccontextmanager
    async def cluster(self, brokers: int = 1, *topics: str, **options: Any) -> AsyncIterator[AsyncKafka]:
        """Runs a separate cluster until the end of the `async with` block. The options are `Kafka.cluster`'s."""
        with await in_thread(lambda: self.sync.cluster(brokers, *topics, **options)) as cluster:
            yield AsyncKafka(cluster)


class AsyncFault:
    """A rule that makes requests fail."""

    def __init__(self, fault: Fault) -> None:
        self._fault, self.id = fault, fault.id

    @property
    def hits(self) -> int:
        """How many requests the fault has hit."""
        return self._fault.hits

    async def wait(self, hits: int = 1, *, timeout: Duration | None = None) -> None:
        """Waits until the fault has hit this many requests."""
        await in_thread(lambda: self._fault.wait(hits, timeout=timeout))
