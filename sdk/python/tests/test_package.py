"""Edge cases: unusual values, errors, and the plugin's own behaviour."""

import os
import urllib.parse
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from confluent_kafka import Consumer

import kbroker as package
from kbroker import Kafka

pytest_plugins = ["pytester"]


def run(pytester: pytest.Pytester, source: str, *arguments: str) -> pytest.RunResult:
    pytester.makepyfile(source)
    return pytester.runpytest_subprocess(*arguments)


@pytest.fixture
def named(monkeypatch: pytest.MonkeyPatch) -> Iterator[Kafka]:
    """A broker with a user, on all interfaces, that KBROKER_URL names."""
    with package.start(flags=["--user", "alice:s/cret", "--listen", "0.0.0.0:0"]) as broker:
        monkeypatch.setenv("KBROKER_URL", broker.url.replace("//", "//alice:s%2Fcret@") + "/v1/")
        yield broker


def test_values_come_back_as_they_were_written(kafka: Kafka) -> None:
    kafka.produce("t", b"\x00\xff", "größe\n", "", None, {"base64": "AP8="}, 0, key=b"", headers={"h": None})
    records = kafka.records("t")
    assert [r.value for r in records] == [b"\x00\xff", "größe\n".encode(), b"", None, b'{"base64": "AP8="}', b"0"]
    assert (records[0].key, records[0].headers) == (b"", [("h", None)])


def test_a_value_is_encoded_by_its_schema(kafka: Kafka) -> None:
    kafka.register_schema("a/b", 'syntax = "proto3"; message M { string name = 1; }', "PROTOBUF")
    kafka.produce("t", {"name": "x"}, schema="a/b")
    [record] = kafka.records("t")
    assert record.value is not None
    assert (record.value[-3:], record.json()) == (b"\n\x01x", {"name": "x"})
    kafka.produce("truncated", record.value[:-1])
    with pytest.raises(AssertionError, match="schema"):
        kafka.records("truncated")[0].json()


def test_names_stay_names_in_paths(kafka: Kafka) -> None:
    name = "a/b?c d#%ü"
    kafka.create_topic("t")
    kafka.call("POST", f"/groups/{urllib.parse.quote(name, safe='')}/offsets", {"topic": "t", "offset": "start"})
    assert kafka.group(name)["id"] == name


def test_errors_are_assertion_errors_with_the_brokers_text(kafka: Kafka) -> None:
    with pytest.raises(AssertionError, match=r"^after 1ms: group nobody has no assignment or offsets yet$"):
        kafka.caught_up("nobody", timeout=0.001)
    with pytest.raises(AssertionError, match=r"unknown group state Happy \(valid values: Stable, "):
        kafka.wait(group="g", state="Happy")
    with pytest.raises(AssertionError, match="Invalid schema"):
        kafka.register_schema("s", "{")


def test_the_clock_and_faults_are_reset_after_an_exception(kafka: Kafka) -> None:
    with pytest.raises(ZeroDivisionError), kafka.frozen(), kafka.fail(api="Produce", delay=1):
        raise ZeroDivisionError(kafka.advance("1d"))
    clock = kafka.call("GET", "/clock")
    assert (clock["frozen"], clock["ahead"], kafka.call("GET", "/faults")) == (False, "0s", [])


def test_a_failed_start_reports_the_cause() -> None:
    with pytest.raises(RuntimeError, match="did you mean --topic"):
        package.start(flags=["--tpic=a"])


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_a_forked_child_does_not_keep_the_broker_alive(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("subprocess.Popen.kill", lambda _: pytest.fail("the broker had to be killed"))
    broker = package.start()
    read, write = os.pipe()
    if (child := os.fork()) == 0:
        os.close(write)
        os._exit(len(os.read(read, 1)))
    try:
        broker.close()
    finally:
        os.close(write)
        os.close(read)
        os.waitpid(child, 0)
    with pytest.raises(ConnectionError, match="failed to reach kbroker"):
        broker.call("GET", "/topics")


def test_a_failed_test_shows_lag_requests_and_faults(pytester: pytest.Pytester) -> None:
    source = """
        from confluent_kafka import Producer

        def test(kafka):
            with kafka.fail(api="Produce", error="NOT_ENOUGH_REPLICAS"):
                shop = Producer({"bootstrap.servers": kafka.bootstrap, "client.id": "the-shop"})
                shop.produce("orders", b"1")
                shop.flush()
            kafka.call("POST", "/groups/billing/offsets", {"topic": "orders", "offset": "start"})
            kafka.caught_up("billing", timeout=0)
    """
    result = run(pytester, source)
    result.assert_outcomes(failed=1)
    report = result.stdout.str().partition("- kbroker -")[2]
    for part in ("billing", "lag", "the-shop", "NOT_ENOUGH_REPLICAS", "hit"):
        assert part in report
    assert "_kafka.py" not in result.stdout.str()


def test_a_service_may_be_started_for_each_test(pytester: pytest.Pytester) -> None:
    pytester.makeini("[pytest]\nkbroker_topics = orders:3")
    source = """
        import pytest
        from billing import Billing

        @pytest.fixture
        def billing(kbroker):
            with Billing(kbroker.bootstrap):
                yield

        @pytest.mark.kafka(groups="billing")
        @pytest.mark.parametrize("again", range(2))
        def test(kbroker, billing, again):
            assert kbroker.group("billing")["state"] == "Stable"
    """
    run(pytester, source).assert_outcomes(passed=2)


def test_a_new_member_that_starts_at_the_end_gets_the_first_record() -> None:
    settings = {"group.id": "g", "group.protocol": "consumer", "auto.offset.reset": "latest"}
    with (
        package.start("orders") as own,
        closing(Consumer({"bootstrap.servers": own.bootstrap, **settings})) as consumer,
        ThreadPoolExecutor() as threads,
    ):
        awaited = own._reset(["g"], None)
        consumer.subscribe(["orders"])
        first = threads.submit(consumer.poll, 20)
        own._await(awaited, None)
        own.produce("orders", "x")
        assert first.result() is not None


def test_more_records_than_the_brokers_default_limit_and_none(kafka: Kafka) -> None:
    kafka.produce("t", *map(str, range(1500)))
    kafka.produce("t")
    assert len(kafka.records("t")) == 1500


def test_the_named_broker_is_used_and_stays(named: Kafka) -> None:
    with package.start("orders:3") as kafka:
        assert (kafka.url, kafka.bootstrap) == (named.url, named.bootstrap)
        kafka.produce("old", "x")
        kafka.clean()
    assert [(t["name"], len(t["partitions"])) for t in named.call("GET", "/topics")] == [("orders", 3)]


def test_each_worker_has_a_cluster_in_the_named_broker(named: Kafka, pytester: pytest.Pytester) -> None:
    source = """
        def test(kafka, worker_id):
            kafka.register_schema(worker_id, '"string"')
            open(worker_id, "w").write(kafka.bootstrap)
    """
    run(pytester, source, "-n", "2", "--dist", "each").assert_outcomes(passed=2)
    used = {named.bootstrap, *((pytester.path / worker).read_text() for worker in ("gw0", "gw1"))}
    assert (len(used), named.call("GET", "/clusters")) == (3, [])
