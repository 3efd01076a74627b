"""Resets with default client settings, no marker and no group names."""

import pytest

pytest_plugins = ["pytester"]


def passes(pytester: pytest.Pytester, count: int, *arguments: str, **files: str) -> None:
    pytester.makepyfile(**files)
    pytester.runpytest_subprocess(*arguments).assert_outcomes(passed=count)


@pytest.mark.parametrize(
    ("protocol", "start"), [("classic", "earliest"), ("classic", "latest"), ("consumer", "latest")]
)
def test_a_long_lived_consumer_gets_each_record_once(pytester: pytest.Pytester, protocol: str, start: str) -> None:
    pytester.makeini("[pytest]\nkbroker_topics = orders:2")
    source = f"""
        import threading
        import pytest
        from confluent_kafka import Consumer

        @pytest.fixture(scope="session")
        def seen(kbroker):
            seen, stop = [], threading.Event()
            consumer = Consumer({{**kbroker.client_config, "group.id": "billing", "group.protocol": "{protocol}",
                "auto.offset.reset": "{start}", "enable.auto.commit": False}})
            consumer.subscribe(["orders"])

            def run():
                while not stop.is_set():
                    if (m := consumer.poll(0.05)) is not None and not m.error():
                        seen.append(m.value().decode())
                        consumer.commit(message=m)
                consumer.close()

            thread = threading.Thread(target=run)
            thread.start()
            kbroker._await(["billing"], 30)
            yield seen
            stop.set()
            thread.join()

        members = set()

        @pytest.mark.parametrize("i", range(5))
        def test(kafka, seen, i):
            kafka.produce("orders", str(i))
            kafka.caught_up("billing", timeout=30)
            assert seen == [str(n) for n in range(i + 1)]
            assert [r.text for r in kafka.records("orders")] == [str(i)]
            members.add(kafka.group("billing")["members"][0]["id"])
            assert "{protocol}" != "classic" or len(members) == 1, "it had to rejoin, which takes a heartbeat interval"
    """
    passes(pytester, 5, test_service=source)


@pytest.mark.parametrize("ending", ["kafka.evict('billing')", "kafka.advance(3600)"])
def test_the_wait_for_a_removed_member_does_not_time_out(pytester: pytest.Pytester, ending: str) -> None:
    pytester.makeini("[pytest]\nkbroker_topics = orders")
    source = f"""
        import threading
        import pytest
        from confluent_kafka import Consumer
        from kbroker import _kafka

        def test(kafka, monkeypatch):
            consumer = Consumer({{**kafka.client_config, "group.id": "billing", "heartbeat.interval.ms": 500}})
            consumer.subscribe(["orders"])
            seen = []
            thread = threading.Thread(target=lambda: seen.append(consumer.poll(60).value()), daemon=True)
            thread.start()
            kafka.clean("billing")

            monkeypatch.setattr(_kafka, "POSITION_SECONDS", 3000)
            {ending}
            cleaning = threading.Thread(target=kafka.clean, args=["billing"], daemon=True)
            cleaning.start()
            cleaning.join(30)
            assert not cleaning.is_alive()
            kafka.produce("orders", "five")
            thread.join()
            consumer.close()
            assert seen == [b"five"]
    """
    passes(pytester, 1, test_service=source)


def test_a_cached_schema_id_keeps_its_meaning(pytester: pytest.Pytester) -> None:
    source = """
        import json
        import pytest
        from confluent_kafka.schema_registry import SchemaRegistryClient
        from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
        from confluent_kafka.serialization import MessageField, SerializationContext

        CONTEXT = SerializationContext("orders", MessageField.VALUE)

        def schema(name, field):
            return json.dumps({"type": "record", "name": name, "fields": [{"name": field, "type": "int"}]})

        @pytest.fixture(scope="session")
        def serialize(kbroker):
            return AvroSerializer(SchemaRegistryClient({"url": kbroker.registry_url}), schema("Order", "sum"))

        @pytest.mark.parametrize("i", range(3))
        def test(kafka, serialize, i):
            if i == 2:
                kafka.register_schema("refunds-value", schema("Refund", "refunded"))
            value = serialize({"sum": 5}, CONTEXT)
            assert AvroDeserializer(SchemaRegistryClient({"url": kafka.registry_url}))(value, CONTEXT) == {"sum": 5}
    """
    passes(pytester, 3, test_schemas=source)


def test_each_scope_is_reset_to_its_own_setup(pytester: pytest.Pytester) -> None:
    conftest = """
        import pytest

        @pytest.fixture(scope="session", autouse=True)
        def application(kbroker):
            kbroker.create_topic("log", 3, config={"retention.ms": -1})
            kbroker.produce("log", "session", partition=2)

        @pytest.fixture
        def expect(kafka):
            def expect(*values):
                assert [r.text for r in kafka.records("log")] == list(values)
                assert kafka.call("GET", "/topics/log")["config"] == {"retention.ms": "-1"}
                kafka.produce("log", "test", partition=2)
            return expect
    """
    first = """
        import pytest

        @pytest.fixture(scope="module", autouse=True)
        def module(kbroker):
            kbroker.produce("log", "module", partition=2)

        @pytest.mark.parametrize("i", range(2))
        def test_module(expect, i):
            expect("session", "module")

        class TestClass:
            @pytest.fixture(scope="class", autouse=True)
            def more(self, kbroker):
                kbroker.produce("log", "class", partition=2)

            @pytest.mark.parametrize("i", range(2))
            def test_class(self, expect, i):
                expect("session", "module", "class")

        def test_after_the_class(expect, tmp_path):
            expect("session", "module")
    """
    second = """
        import pytest

        def test_another_module(expect):
            expect("session")

        @pytest.mark.kbroker(reset=False)
        class TestSteps:
            @pytest.mark.parametrize("step", range(3))
            def test_step(self, expect, step):
                expect("session", *["test"] * step)

        def test_after_the_steps(expect):
            expect("session")
    """
    passes(pytester, 10, conftest=conftest, test_first=first, test_second=second)


def test_a_project_with_its_own_marker_and_fixture_notices_nothing(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KBROKER_BIN", "no-broker-may-start")
    own_fixture = """
        import pytest

        @pytest.fixture
        def kafka():
            raise AssertionError("nobody asked for this fixture")

        @pytest.mark.kafka
        def test_plain():
            pass

        @pytest.mark.kafka(version="3.9")
        def test_with_arguments():
            pass
    """
    marker_only = """
        import pytest

        @pytest.mark.kafka("slow")
        def test():
            pass
    """
    passes(pytester, 3, test_own=own_fixture, test_marker=marker_only)


SERVICE = """
    import asyncio
    import pytest
    import pytest_asyncio
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

    pytestmark = {mark}

    @pytest.fixture(scope="module")
    def anyio_backend():
        return "asyncio"

    @{fixture}
    async def shipping(async_kbroker):
        await async_kbroker.create_topic("parcels")
        settings = async_kbroker.client_kwargs
        consumer = AIOKafkaConsumer("parcels", group_id="shipping", auto_offset_reset="earliest", **settings)
        async with consumer, AIOKafkaProducer(**settings) as producer:
            async def run():
                async for parcel in consumer:
                    await producer.send_and_wait("labels", b"label " + parcel.value)
                    await consumer.commit()

            task = asyncio.create_task(run())
            yield
            task.cancel()

    @pytest.mark.parametrize("i", range(3))
    async def test_label(async_kafka, shipping, i):
        await async_kafka.produce("parcels", str(i))
        await async_kafka.caught_up("shipping")
        assert [r.text for r in await async_kafka.records("labels", 1)] == [f"label {{i}}"]

    @pytest.mark.kbroker(groups="shipping")
    async def test_fault(async_kafka, shipping):
        async with async_kafka.fail(api="Produce", error="NOT_ENOUGH_REPLICAS") as fault:
            await async_kafka.produce("parcels", "x")
            await fault.wait()
        await async_kafka.caught_up("shipping")

    async def test_blocking(kafka, shipping):
        kafka.produce("parcels", "x")
        with pytest.raises(AssertionError, match="blocked the running event loop.*async_kafka"):
            kafka.records("labels", 1, timeout=0.05)
"""


@pytest.mark.parametrize(
    ("mark", "fixture", "other"),
    [
        (
            'pytest.mark.asyncio(loop_scope="module")',
            'pytest_asyncio.fixture(scope="module", loop_scope="module")',
            "anyio",
        ),
        ("pytest.mark.anyio", 'pytest.fixture(scope="module")', "asyncio"),
    ],
    ids=["pytest-asyncio", "anyio"],
)
def test_a_service_on_the_tests_event_loop(pytester: pytest.Pytester, mark: str, fixture: str, other: str) -> None:
    passes(pytester, 5, "-p", f"no:{other}", test_async=SERVICE.format(mark=mark, fixture=fixture))


def test_each_test_starts_with_the_setup_file(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    pytester.makeini("[pytest]\nkbroker_setup = kafka.yaml")
    pytester.makefile(".yaml", kafka="topics: [{name: rates, records: [{value: seeded}]}]")
    tests = pytester.makepyfile("""
        import pytest
        @pytest.mark.parametrize("value", ["a", "b"])
        def test_it(kafka, value):
            kafka.produce("rates", value)
            assert [record.text for record in kafka.records("rates")] == ["seeded", value]
    """)
    monkeypatch.chdir(pytester.mkdir("elsewhere"))
    pytester.runpytest_subprocess(tests).assert_outcomes(passed=2)


@pytest.mark.parametrize(("setting", "step"), [("", 0), ("kbroker_keep_offsets = true", 1)])
def test_keep_offsets_continues_the_offsets(pytester: pytest.Pytester, setting: str, step: int) -> None:
    pytester.makeini(f"[pytest]\nkbroker_topics = rates\n{setting}")
    source = f"""
        import pytest

        @pytest.mark.parametrize("n", range(3))
        def test_offset(kafka, n):
            kafka.produce("rates", "a")
            assert [record.offset for record in kafka.records("rates", 1)] == [n * {step}]

        def test_cluster(kafka):
            with kafka.cluster(1, "rates") as cluster:
                cluster.produce("rates", "a")
                cluster.clean()
                cluster.produce("rates", "b")
                assert cluster.records("rates", 1)[0].offset == {step}
    """
    passes(pytester, 4, test_offsets=source)
