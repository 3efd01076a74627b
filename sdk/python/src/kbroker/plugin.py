"""The pytest fixtures and markers. The plugin loads automatically, but does nothing until a test uses a fixture."""

from __future__ import annotations

import functools
import inspect
import os
import reprlib
from collections.abc import Callable, Generator, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, get_args

import pytest

from . import _scenarios
from ._async import AsyncKafka, in_thread
from ._kafka import Kafka, start
from ._lifecycle import Lifecycle
from ._program import named_url
from ._types import Duration, ScenarioName


@dataclass
class _Run:
    """The state of a test run, or of an xdist worker."""

    resets: bool = False
    """Whether any collected test resets the broker."""
    lifecycle: Lifecycle | None = None
    dependents: set[str] = field(default_factory=set)
    """The names of the fixtures that depend on `kbroker`."""
    item: pytest.Item | None = None
    """The test whose fixtures are being set up, until the broker is reset for it."""


@dataclass
class _Options:
    """The arguments of a test's markers."""

    groups: list[str] = field(default_factory=list)
    timeout: Duration | None = None
    shared_by: object = None
    """The class or module that has `reset=False`."""


_RUN = pytest.StashKey[_Run]()

_USED = pytest.StashKey[Kafka]()
"""On a test's item: the broker that was reset for it."""

_PENDING = pytest.StashKey[list[str]]()
"""On a test's item: the groups that the reset didn't wait for."""

_USUAL_SCENARIOS = ["redelivery", "rebalance", "offset-gaps", "late-partition"]
"""All except rejected-batch, after which a correct service may stop."""

_WATCHED = pytest.StashKey[Kafka]()
"""On a test's item: the broker whose scenario and warnings are to be collected after the test's body."""

_IN_BODY = pytest.StashKey[bool]()
"""On a test's item: whether its body is running. A report that is made meanwhile is that of a subtest."""


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("kbroker")
    group.addoption(
        "--kbroker-scenarios",
        action="store_true",
        help=f"run each test that resets the broker under the scenarios {', '.join(_USUAL_SCENARIOS)}",
    )
    group.addoption(
        "--kbroker-scenario",
        action="append",
        default=[],
        choices=get_args(ScenarioName),
        help="run each test that resets the broker under this scenario; can be repeated",
    )
    parser.addini("kbroker_topics", "topics that each test starts with, such as orders or orders:3", type="args")
    parser.addini("kbroker_setup", "a file that declares topics, records, schemas and ACLs, relative to this one")
    parser.addini("kbroker_flags", "flags for kbroker, such as --set num.partitions=3", type="args")
    parser.addini("kbroker_security", "kbroker's security protocol: SSL, SASL_PLAINTEXT or SASL_SSL")
    parser.addini("kbroker_kafka_version", "the Kafka release that kbroker behaves as, such as 3.6")
    parser.addini("kbroker_keep_offsets", "offsets continue after a reset, for readers without a group", type="bool")


def pytest_configure(config: pytest.Config) -> None:
    config.stash[_RUN] = _Run()
    config.addinivalue_line(
        "markers",
        "kbroker(groups=[], timeout=10, reset=True): reset the broker before the test, and wait for these groups",
    )
    config.addinivalue_line(
        "markers", "kbroker_scenarios(*names, group=None, topic=None): run the test under each scenario, or under these"
    )
    config.addinivalue_line(
        "markers", "kbroker_no_scenario: exempt the test from KBROKER_SCENARIO and from the scenario options"
    )
    if not any(line.split(":")[0].split("(")[0].strip() == "kafka" for line in config.getini("markers")):
        config.addinivalue_line("markers", "kafka(groups=[], timeout=10): like kbroker, if the test uses its fixtures")


@pytest.fixture(scope="session")
def kbroker(pytestconfig: pytest.Config) -> Iterator[Kafka]:
    """The broker of this run, or of this xdist worker, for fixtures that outlive a test."""
    topics = pytestconfig.getini("kbroker_topics")
    options = {name: pytestconfig.getini(f"kbroker_{name}") or None for name in ("security", "kafka_version")}
    directory = pytestconfig.inipath.parent if pytestconfig.inipath else pytestconfig.rootpath
    setup = directory / name if (name := pytestconfig.getini("kbroker_setup")) else None
    flags, keep = pytestconfig.getini("kbroker_flags"), bool(pytestconfig.getini("kbroker_keep_offsets"))
    if named_url() and hasattr(pytestconfig, "workerinput"):
        with start(setup=setup, keep_offsets=keep) as shared, shared.cluster(1, *topics, setup=True, **options) as own:
            yield own
    else:
        with start(*topics, flags=flags, setup=setup, keep_offsets=keep, **options) as own:
            yield own


@pytest.fixture(scope="session")
def async_kbroker(kbroker: Kafka) -> AsyncKafka:
    """`kbroker` for coroutines."""
    return AsyncKafka(kbroker)


@pytest.fixture
def kafka(_kbroker_reset: Kafka) -> Kafka:
    """The broker, reset for this test. It has the data of wider-scoped fixtures, and none from earlier tests."""
    return _kbroker_reset


@pytest.fixture
def async_kafka(_kbroker_reset: Kafka) -> AsyncKafka:
    """`kafka` for coroutines, with pytest-asyncio or anyio."""
    return AsyncKafka(_kbroker_reset)


@pytest.fixture
def _kbroker_reset(kbroker: Kafka, request: pytest.FixtureRequest) -> Kafka:
    __tracebackhide__ = True
    run, item, options = request.config.stash[_RUN], request.node, _options(request.node)
    run.item = None
    item.stash[_USED] = kbroker
    if run.lifecycle is None or run.lifecycle.kafka is not kbroker:
        run.lifecycle = Lifecycle(kbroker, foreign_data=True, resets=True)
    if _is_async(item):  # the event loop isn't running now, so members on it can't rejoin
        run.lifecycle.before_test([], None, options.shared_by)
        item.stash[_PENDING] = options.groups
    else:
        item.stash[_PENDING] = run.lifecycle.before_test(options.groups, options.timeout, options.shared_by)
    return kbroker


@pytest.fixture(autouse=True)
def _kbroker_reset_first(request: pytest.FixtureRequest) -> None:
    """Resets the broker and starts the test's scenario, before the test's other fixtures run."""
    __tracebackhide__ = True
    item = request.node
    kafka = request.getfixturevalue("_kbroker_reset") if _resets(item) else None
    repeated = getattr(request, "param", None)
    name = "" if item.get_closest_marker("kbroker_no_scenario") else _scenarios.scenario_of_run()
    if not (repeated or name or _scenarios.fails_on_warnings()):
        return
    if not kafka and "kbroker" in _fixtures(item):
        kafka = request.getfixturevalue("kbroker")
    if not isinstance(kafka, Kafka):
        return
    if repeated:
        kafka.start_scenario(**repeated)
    elif name:
        kafka.call("POST", "/scenarios", {"name": name, "deferred": True})
    _watch(item, kafka)


def _watch(item: pytest.Item, kafka: Kafka) -> None:
    """Collects a test's warnings: after its body, and whenever its body is about to erase them."""
    was_reset = _resets(item) and _options(item).shared_by is None
    inherited = 0 if was_reset else len(_scenarios.warnings_of(kafka))  # from earlier tests and wider-scoped fixtures

    def before_clean() -> None:
        nonlocal inherited
        if item.stash.get(_IN_BODY, False):
            item.user_properties += _scenarios.warnings_of(kafka)[inherited:]
        inherited = 0

    kafka._before_clean = before_clean
    item.stash[_WATCHED] = kafka
    item.addfinalizer(lambda: _finish(item))  # in case the body doesn't run


def _finish(item: pytest.Item) -> None:
    """Lets the test's scenario run to its end, once."""
    if kafka := item.stash.get(_WATCHED, None):
        del item.stash[_WATCHED]
        kafka._before_clean = None
        item.user_properties += _scenarios.finish(kafka)


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Repeats a test for each scenario that its marker or, without a marker, the command line names."""
    marker = metafunc.definition.get_closest_marker("kbroker_scenarios")
    if marker:
        names = list(marker.args) or _USUAL_SCENARIOS
    elif metafunc.definition.get_closest_marker("kbroker_no_scenario"):
        names = []
    else:
        usual = _USUAL_SCENARIOS if metafunc.config.getoption("kbroker_scenarios") else []
        names = list(dict.fromkeys([*usual, *metafunc.config.getoption("kbroker_scenario")]))
    if names and _resets(metafunc.definition):
        scenarios = [{"name": name, **(marker.kwargs if marker else {})} for name in names]
        metafunc.parametrize("_kbroker_reset_first", scenarios, ids=names, indirect=True)


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    reports = [r for kind in terminalreporter.stats.values() for r in kind if getattr(r, "when", "") == "teardown"]
    options = config.getoption("kbroker_scenarios") or config.getoption("kbroker_scenario")
    _scenarios.summarize(terminalreporter, reports, requested=bool(options or _scenarios.scenario_of_run()))


def _fixtures(item: pytest.Item) -> list[str]:
    return getattr(item, "fixturenames", [])


def _is_async(item: pytest.Item) -> bool:
    return "async_kafka" in _fixtures(item) and inspect.iscoroutinefunction(getattr(item, "obj", None))


def _markers(item: pytest.Item) -> Iterator[tuple[object, pytest.Mark]]:
    """This plugin's markers with their nodes, nearest first. Many projects have a marker `kafka` of their own."""
    uses_kbroker = "kbroker" in _fixtures(item) or bool(named_url())
    for node, marker in item.iter_markers_with_node():
        if marker.name == "kbroker" or (
            marker.name == "kafka" and uses_kbroker and marker.kwargs.keys() <= {"groups", "timeout"}
        ):
            yield node, marker


def _resets(item: pytest.Item) -> bool:
    has_scenarios = item.get_closest_marker("kbroker_scenarios") is not None
    return "_kbroker_reset" in _fixtures(item) or has_scenarios or any(_markers(item))


def _options(item: pytest.Item) -> _Options:
    """The groups of all markers of a test, and the nearest one's other arguments."""
    options, reset = _Options(), None
    for node, marker in _markers(item):
        if unknown := marker.kwargs.keys() - {"groups", "timeout", "reset"}:
            raise TypeError(f"unknown arguments {sorted(unknown)}: the marker kbroker takes groups, timeout and reset")
        for named in (*marker.args, marker.kwargs.get("groups", [])):
            options.groups += [named] if isinstance(named, str) else named
        if options.timeout is None:
            options.timeout = marker.kwargs.get("timeout")
        if reset is None and (reset := marker.kwargs.get("reset")) is False:
            options.shared_by = node
    options.groups = list(dict.fromkeys(options.groups))
    return options


def pytest_collection_finish(session: pytest.Session) -> None:
    session.config.stash[_RUN].resets = any(map(_resets, session.items))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    item.config.stash[_RUN].item = item


@pytest.hookimpl(hookwrapper=True)
def pytest_fixture_setup(fixturedef: Any, request: pytest.FixtureRequest) -> Generator[None, Any, None]:
    """Saves the data of a class, module or session fixture as the baseline for the tests in its scope."""
    run = request.config.stash[_RUN]
    lifecycle = _setup_target(run, fixturedef)
    if lifecycle and run.item:
        lifecycle.before_setup(test_resets=_resets(run.item), shared_by=_options(run.item).shared_by)
    before = lifecycle.mark() if lifecycle else None
    in_test = run.item is None
    outcome = yield
    if outcome.excinfo:
        return
    if fixturedef.argname == "kbroker" and not lifecycle and isinstance(broker := outcome.get_result(), Kafka):
        run.dependents.add("kbroker")
        run.lifecycle = Lifecycle(broker, foreign_data=bool(os.environ.get("KBROKER_URL")), resets=run.resets)
        request.addfinalizer(lambda: setattr(run, "lifecycle", None))
        is_overridden = fixturedef.func.__module__ != __name__  # the project's own fixture may add data
        if is_overridden and not named_url():
            setup = run.lifecycle.after_setup("the fixture kbroker", None, in_test=False)
            request.addfinalizer(functools.partial(run.lifecycle.after_teardown, setup))
        if in_test:
            run.lifecycle.test_runs()
    if lifecycle:
        value = f"[{reprlib.repr(request.param)}]" if hasattr(request, "param") else ""
        name = f"the {request.scope} fixture {fixturedef.argname}{value}"
        setup = lifecycle.after_setup(name, before, in_test=in_test)
        request.addfinalizer(functools.partial(lifecycle.after_teardown, setup))


def _setup_target(run: _Run, fixturedef: Any) -> Lifecycle | None:
    """The lifecycle of the broker that a fixture may set up for more than one test."""
    if fixturedef.scope == "function":
        return None
    if not run.dependents.isdisjoint(fixturedef.argnames):
        run.dependents.add(fixturedef.argname)
        return run.lifecycle
    # setup_module and setup_class can't name a dependency.
    return run.lifecycle if fixturedef.scope in ("class", "module") and run.item and _resets(run.item) else None


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    # All fixtures have run by now, so a service may also be started for each test.
    __tracebackhide__ = True
    run = item.config.stash[_RUN]
    run.item = None
    if run.lifecycle:
        run.lifecycle.test_runs()
    steps = []
    if groups := item.stash.get(_PENDING, None):
        await_groups = functools.partial(item.stash[_USED]._await, groups, _options(item).timeout)
        if _is_async(item):
            steps.append(await_groups)
        else:
            await_groups()
    if steps or _WATCHED in item.stash:
        _wrap_coroutine(item, steps)


@pytest.hookimpl(hookwrapper=True, specname="pytest_runtest_call")
def pytest_runtest_call_body(item: pytest.Item) -> Generator[None, Any, None]:
    item.stash[_IN_BODY] = True
    yield
    item.stash[_IN_BODY] = False


def _wrap_coroutine(item: pytest.Item, before: Sequence[Callable[[], None]]) -> None:
    """Moves the waits before and after an asynchronous test onto its event loop, where its service may be running."""
    if not (isinstance(item, pytest.Function) and inspect.iscoroutinefunction(item.obj)):
        return
    test = item.obj

    @functools.wraps(test)
    async def wrapped(*args: object, **kwargs: object) -> object:
        for step in before:
            await in_thread(step)
        try:
            return await test(*args, **kwargs)
        finally:
            await in_thread(lambda: _finish(item))

    item.obj = wrapped
    item.addfinalizer(lambda: setattr(item, "obj", test))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    report = (yield).get_result()
    is_of_subtest = item.stash.get(_IN_BODY, False)
    if report.when == "call" and not is_of_subtest:  # the test's fixtures, and so its service, are still there
        _finish(item)
        warnings = [f"kbroker: warning {text}" for name, text in item.user_properties if name == _scenarios.WARNING]
        if warnings and report.passed and _scenarios.fails_on_warnings():
            report.outcome, report.longrepr = "failed", "\n".join(warnings)
    used = item.stash.get(_USED, None) or (getattr(item, "funcargs", None) or {}).get("kbroker")
    if report.failed and report.when != "teardown" and isinstance(used, Kafka):
        lifecycle = item.config.stash[_RUN].lifecycle
        report.sections.append(("kbroker", "\n".join([*(lifecycle.notes() if lifecycle else []), used.report()])))
