"""The calls of the control API."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Literal, cast
from urllib.parse import quote, urlencode

from ._http import Server
from ._program import Program, named_url
from ._security import (
    Security,
    SecurityProtocol,
    https_registry_url,
    librdkafka_config,
    python_client_kwargs,
    security_of,
)
from ._types import (
    ClientWarning,
    Condition,
    Data,
    Due,
    Duration,
    Group,
    Record,
    Requests,
    Rule,
    ScenarioName,
    ScenarioState,
    data_json,
    fields,
    record_of,
)

if TYPE_CHECKING:
    from typing_extensions import Unpack

__tracebackhide__ = True  # hides these frames from pytest's tracebacks

POSITION_SECONDS = 2
"""How long a new member gets to look up the offsets of its partitions."""


def start(
    *topics: str,
    flags: Sequence[str] = (),
    security: SecurityProtocol | None = None,
    kafka_version: str | None = None,
    setup: str | os.PathLike[str] | None = None,
    keep_offsets: bool = False,
) -> Kafka:
    """Starts an in-memory broker on free ports, or connects to the one that KBROKER_URL names.

    `topics`, such as "orders" or "orders:3", exist at the start and after each `clean`. `flags` are passed to kbroker.
    `security` enables TLS, SASL or both; see `Kafka.client_config`. `kafka_version`, such as "3.6", makes the broker
    behave as that release. `setup` is a file that declares topics, records, schemas and ACLs. With `keep_offsets`,
    the partitions that `clean` empties continue at their old end offsets, for readers without a group.

    The broker stops with `close`, or when this process exits.
    """
    if url := named_url():
        server = Server(url)
        kafka = Kafka(server, "/v1", os.environ.get("KBROKER_BOOTSTRAP") or _bootstrap(server, "/v1"), lambda: None)
        kafka._keep_offsets = keep_offsets
        if setup:
            print(f"kbroker: KBROKER_URL is set, so start that broker with --setup {setup}", file=sys.stderr)
        if security or kafka_version:  # a running broker can't change these
            return kafka.cluster(1, *topics, security=security, kafka_version=kafka_version, setup=True)
        kafka._topics = [_topic(text) for text in topics]
        if topics:
            kafka.call("POST", "/topics", kafka._topics)
        return kafka
    named = [("security-protocol", security), ("kafka-version", kafka_version), *(("topic", t) for t in topics)]
    named.append(("setup", os.fspath(setup or "")))
    program = Program([*(f"--{flag}={value}" for flag, value in named if value), *flags])
    kafka = Kafka(Server(program.url), "/v1", program.bootstrap, program.stop)
    kafka._topics = program.topics
    kafka._keep_offsets = keep_offsets
    kafka._configure(program.security, security, kafka_version)
    return kafka


def _bootstrap(server: Server, root: str) -> str:
    """The brokers' addresses. A wildcard address is replaced with the URL's host."""
    own = f"[{server.host}]" if ":" in server.host else server.host
    addresses = [broker["addresses"][0].rpartition(":") for broker in server.call("GET", root + "/brokers")]
    return ",".join(f"{own if host in ('', '0.0.0.0', '[::]') else host}:{port}" for host, _, port in addresses)


def _topic(text: str) -> dict[str, Any]:
    """Parses NAME:PARTITIONS:REPLICAS:POLICY, as the flag --topic does."""
    name, partitions, replicas, policy = [*text.split(":"), "", "", ""][:4]
    config = {"cleanup.policy": policy} if policy else {}
    return {"name": name, "partitions": int(partitions or 0), "replicas": int(replicas or 0), "config": config}


def _part(name: str) -> str:
    return quote(name, safe="")


class Kafka:
    """A broker or a cluster. A rejected call or a wait that times out raises AssertionError with the broker's message.

    Waits time out after 10 seconds, or after their `timeout`.
    """

    def __init__(self, server: Server, root: str, bootstrap: str, close: Callable[[], object]) -> None:
        self._server, self._root, self._close = server, root, close
        self._topics: list[dict[str, Any]] = []  # to create again after each reset
        self._keep_offsets = False
        self._host = self  # the broker whose process runs further clusters
        self._reports: list[str] = []  # of clusters that ended with an exception
        self._baselines: list[Baseline] = []
        self._baseline_digest: str | None = None  # of the data that the last reset has left, or a fixture has saved
        self._declared = 0  # counts the calls of create_topic and register_schema
        self._before_clean: Callable[[], None] | None = None  # set by the plugin while it watches a test
        self._protocol: SecurityProtocol | None = None
        self._kafka_version: str | None = None
        self._registry_path = ("" if root == "/v1" else root) + "/registry"
        self.security = Security()
        """The security protocol, the CA certificate and the SASL credentials."""
        self.bootstrap = bootstrap
        """For `bootstrap.servers`."""
        self.url = server.url
        """The URL of the HTTP port."""
        self.registry_url = server.url + self._registry_path
        """The schema registry's URL. With the option `security`, it includes credentials, and uses HTTPS for TLS."""

    def __repr__(self) -> str:
        return f"<kbroker at {self.bootstrap}>"

    def __enter__(self) -> Kafka:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind and self._host is not self:
            self._host._reports.append(f"cluster at {self.bootstrap}:\n{self.report()}")
        self.close()

    def close(self) -> None:
        """Stops what `start` or `cluster` has started."""
        close, self._close = self._close, lambda: None
        close()

    def call(self, /, method: str, path: str, body: object = None, **query: object) -> Any:
        """Calls any route of the control API: `kafka.call("POST", "/topics/orders/compact")`."""
        given = urlencode(fields(query))
        return self._server.call(method, self._root + path + ("?" + given if given else ""), body)

    @property
    def client_config(self) -> dict[str, Any]:
        """Connection settings for confluent-kafka, with TLS and SASL: `Producer(kafka.client_config)`."""
        return librdkafka_config(self.bootstrap, self.security)

    @property
    def client_kwargs(self) -> dict[str, Any]:
        """Connection arguments for aiokafka and kafka-python: `AIOKafkaProducer(**kafka.client_kwargs)`."""
        return python_client_kwargs(self.bootstrap, self.security)

    @property
    def registry_config(self) -> dict[str, Any]:
        """Settings for confluent-kafka's registry client: `SchemaRegistryClient(kafka.registry_config)`."""
        if self.registry_url.startswith("https:") and self.security.ca_file:
            return {"url": self.registry_url, "ssl.ca.location": self.security.ca_file}
        return {"url": self.registry_url}

    def _configure(self, given: dict[str, Any] | None, security: SecurityProtocol | None, version: str | None) -> None:
        self.security, self._protocol, self._kafka_version = security_of(given), security, version
        if given and "registryPort" in given:
            self.registry_url = https_registry_url(self.bootstrap, given["registryPort"], self.security)
        elif security and self._server.userinfo:
            self.registry_url = self.registry_url.replace("//", f"//{self._server.userinfo}@", 1)

    def clean(self, *groups: str, timeout: Duration | None = None) -> None:
        """Resets the broker to its initial state, or to the latest `baseline`.

        Running consumers get each new record once. Also waits for the members of `groups` to rejoin.
        """
        if self._before_clean:
            self._before_clean()
        self._await(self._reset(groups, timeout), timeout)

    def baseline(self) -> Baseline:
        """Makes `clean` return to the current data, until the end of the `with` block or `Baseline.remove`."""
        baseline = Baseline(self, f"baseline-{len(self._baselines)}")
        self.call("PUT", f"/snapshots/{baseline._name}")
        self._baselines.append(baseline)
        return baseline

    def _reset(self, groups: Sequence[str], timeout: Duration | None, *, keep_data: bool = False) -> list[str]:
        """Returns the groups that the caller must still wait for, because their consumers haven't started."""
        self._reports.clear()
        running = [g for g in groups if self._has_members(g)]
        request = {
            "keep": ["data" if keep_data else "consumers", *(["offsets"] if self._keep_offsets else [])],
            "snapshot": next((b._name for b in reversed(self._baselines) if b._applies and not b._removed), None),
            "topics": self._topics,
            "groups": running,
            "timeout": timeout,
        }
        self._baseline_digest = self.call("POST", "/reset", fields(request))["digest"]["data"]
        self.clear_requests()
        return [group for group in groups if group not in running]

    def _digest(self) -> str:
        return str(self.call("GET", "/digest")["data"])

    def _declarations(self) -> int:
        """Changes when a topic or schema is asked for. The digest doesn't, if that already exists."""
        with suppress(AssertionError):  # a running broker may not have recorded all requests
            return self._declared + self.count_requests(api="CreateTopics")
        return self._declared

    def _has_members(self, group: str) -> bool:
        return any(g["id"] == group and g["members"] for g in self.call("GET", "/groups"))

    def _await(self, groups: Sequence[str], timeout: Duration | None) -> None:
        for group in groups:
            self.wait(group=group, state="Stable", timeout=timeout)
            # With auto.offset.reset=latest, a new member misses the records produced before it has its positions.
            with suppress(AssertionError):  # a consumer that stores its offsets elsewhere never looks them up
                self.wait(group=group, positions=True, timeout=POSITION_SECONDS)

    def create_topic(
        self, name: str, partitions: int = 0, *, replicas: int = 0, config: Mapping[str, str | int] | None = None
    ) -> None:
        """Creates a topic, unless it exists. 0 means the broker's default."""
        self._declared += 1
        settings = {key: str(value) for key, value in (config or {}).items()}
        self.call("POST", "/topics", {"name": name, "partitions": partitions, "replicas": replicas, "config": settings})

    def produce(
        self,
        topic: str,
        *values: Data,
        key: Data = None,
        headers: Mapping[str, Data] | None = None,
        partition: int | None = None,
        schema: str | None = None,
    ) -> None:
        """Produces a record for each value. `schema` names a subject whose latest schema encodes the values."""
        common = fields({"key": data_json(key), "partition": partition, "value_schema": schema})
        common["headers"] = [{"key": name, "value": data_json(value)} for name, value in (headers or {}).items()]
        if values:
            self.call("POST", f"/topics/{_part(topic)}/records", [{**common, "value": data_json(v)} for v in values])

    def records(
        self,
        topic: str,
        count: int = 0,
        *,
        key: str | None = None,
        contains: str | None = None,
        partition: int | None = None,
        limit: int = 10_000,
        timeout: Duration | None = None,
    ) -> list[Record]:
        """Waits until there are `count` committed records, and returns all of them, up to `limit`."""
        query = {"key": key, "contains": contains, "partition": partition, "limit": limit, "timeout": timeout}
        return [record_of(r) for r in self.call("GET", f"/topics/{_part(topic)}/records", None, count=count, **query)]

    def wait(self, *more: Condition, timeout: Duration | None = None, **condition: Unpack[Condition]) -> None:
        """Waits until all conditions hold at once: `kafka.wait(group="billing", state="Stable", members=2)`."""
        self.call("POST", "/wait", fields({**condition, "all": [fields(c) for c in more], "timeout": timeout}))

    def caught_up(self, group: str, *, topic: str | None = None, timeout: Duration | None = None) -> None:
        """Waits until a group's lag is 0."""
        self.call("POST", "/wait", fields({"group": group, "topic": topic, "lag": 0, "timeout": timeout}))

    def group(self, group: str) -> Group:
        """Describes a group: its members, their assignments, and its offsets and lag."""
        return cast(Group, self.call("GET", f"/groups/{_part(group)}"))

    def evict(self, group: str, member: str | None = None) -> None:
        """Removes a member, by member ID or client ID, or all members, as if their sessions had timed out."""
        self.call("POST", f"/groups/{_part(group)}/evict", fields({"member": member}))

    def fail(self, **rule: Unpack[Rule]) -> Fault:
        """Makes requests fail from now on, until the end of the `with` block or the next `clean`."""
        return Fault(self, self.call("POST", "/faults", fields(rule))["id"])

    def start_scenario(
        self, name: ScenarioName, *, group: str | None = None, topic: str | None = None, aborted: bool = False
    ) -> None:
        """Starts a scenario, which lasts until the next one or the next `clean`. `group` and `topic` narrow it.

        With `aborted`, offset-gaps writes an aborted copy before each record of `produce`.
        """
        self.call("POST", "/scenarios", fields({"name": name, "group": group, "topic": topic, "aborted": aborted}))

    def scenarios(self) -> list[ScenarioState]:
        """The scenarios since `clean`, and whether each took effect."""
        return cast(list[ScenarioState], self.call("GET", "/scenarios"))

    def warnings(self) -> list[ClientWarning]:
        """The probable mistakes of clients since `clean`. The report has them too."""
        return cast(list[ClientWarning], self.call("GET", "/warnings")["warnings"])

    def count_requests(self, *, at_least: int = 0, timeout: Duration | None = None, **which: Unpack[Requests]) -> int:
        """Counts the requests since `clean` or `clear_requests`, waiting until there are `at_least`."""
        return int(self.call("GET", "/requests/count", None, at_least=at_least, timeout=timeout, **which)["count"])

    def clear_requests(self) -> None:
        """Clears the request log, so that counts start at 0."""
        self.call("DELETE", "/requests")

    def advance(self, by: Duration) -> Due:
        """Moves the broker's clock forward. All expired timers have fired when this returns."""
        return cast(Due, self.call("POST", "/clock", fields({"advance": by}))["due"])

    @contextmanager
    def frozen(self) -> Iterator[Kafka]:
        """Stops the broker's clock, so that only `advance` moves it. Afterwards it returns to the system time."""
        self.call("POST", "/clock", {"freeze": True})
        try:
            yield self
        finally:
            self.call("POST", "/clock", {"reset": True})

    def register_schema(
        self, subject: str, schema: str | Mapping[str, Any], type: Literal["AVRO", "PROTOBUF", "JSON"] = "AVRO"
    ) -> int:
        """Registers a schema, and returns its ID."""
        self._declared += 1
        path = f"{self._registry_path}/subjects/{_part(subject)}/versions"
        text = schema if isinstance(schema, str) else json.dumps(schema)
        return int(self._server.call("POST", path, {"schema": text, "schemaType": type})["id"])

    def cluster(
        self,
        brokers: int = 1,
        *topics: str,
        config: Mapping[str, str] | None = None,
        security: SecurityProtocol | None = None,
        kafka_version: str | None = None,
        setup: bool = False,
    ) -> Kafka:
        """Starts a separate cluster. `config` has Kafka broker properties, and `setup` applies the broker's setup file.

        The other options default to this one's.
        """
        security, kafka_version = security or self._protocol, kafka_version or self._kafka_version
        request = {
            "brokers": brokers,
            "topics": [_topic(text) for text in topics],
            "config": dict(config or {}),
            "security": security,
            "setup": setup or None,
            "kafka_version": kafka_version or os.environ.get("KBROKER_KAFKA_VERSION"),
        }
        created = self._server.call("POST", "/v1/clusters", fields(request))
        root = created["control"]
        hold = self._server.open("GET", root + "/hold")  # the cluster stops when this connection closes

        def close() -> None:
            with hold:
                self._server.call("DELETE", root)

        cluster = Kafka(self._server, root, _bootstrap(self._server, root), close)
        cluster._host = self
        cluster._keep_offsets = self._keep_offsets
        cluster._configure(created.get("security"), security, kafka_version)
        return cluster

    def leader(self, topic: str, partition: int = 0) -> int:
        """The ID of the broker that leads a partition."""
        return int(self.call("GET", f"/topics/{_part(topic)}")["partitions"][partition]["leader"])

    def broker(self, id: int, action: Literal["kill", "stop", "start", "pause", "resume", "cutoff", "connect"]) -> None:
        """Crashes, stops, pauses or disconnects a broker, or undoes that."""
        self.call("POST", f"/brokers/{id}/{action}")

    def report(self) -> str:
        """Topics, consumer lag, closed connections, faults and the last requests, for a failed test."""
        try:
            own = str(self.call("GET", "/report")["text"])
        except (AssertionError, ConnectionError) as error:  # the test's own failure matters more
            own = f"no report: {error}"
        return "\n".join([own, *self._reports])


class Baseline:
    """The data that `Kafka.clean` returns to."""

    def __init__(self, kafka: Kafka, name: str) -> None:
        self._kafka, self._name, self._removed = kafka, name, False
        self._applies = True  # a fixture's baseline doesn't, in a run whose tests only call `clean` themselves

    def __enter__(self) -> Baseline:
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()

    def remove(self) -> None:
        """Makes `clean` return to the previous baseline. A later baseline still includes this one's data."""
        self._removed = True
        stack = self._kafka._baselines
        while stack and stack[-1]._removed:
            self._kafka.call("DELETE", f"/snapshots/{stack.pop()._name}")


class Fault:
    """A rule that makes requests fail."""

    def __init__(self, kafka: Kafka, id: int) -> None:
        self._kafka, self.id = kafka, id
        self._final_hits: int | None = None

    def __enter__(self) -> Fault:
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()

    @property
    def hits(self) -> int:
        """How many requests the fault has hit."""
        if self._final_hits is not None:
            return self._final_hits
        return next((int(f["hits"]) for f in self._kafka.call("GET", "/faults") if f["id"] == self.id), 0)

    def wait(self, hits: int = 1, *, timeout: Duration | None = None) -> None:
        """Waits until the fault has hit this many requests."""
        self._kafka.call("POST", "/wait", fields({"fault": self.id, "hits": hits, "timeout": timeout}))

    def remove(self) -> None:
        """Removes the fault. `hits` keeps its last value."""
        self._final_hits = self.hits
        self._kafka.call("DELETE", f"/faults/{self.id}")
