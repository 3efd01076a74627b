"""The option and the marker that run a test under each scenario."""

import pytest

pytest_plugins = ["pytester"]

TESTS = """
import pytest

def check(kafka, request):
    kafka.produce("orders", "a", "b")
    names = [state["name"] for state in kafka.scenarios()]
    assert names == (request.node.name.rstrip("]").split("[")[1:])
    assert kafka.warnings() == []
    return [record.offset for record in kafka.records("orders")]

def test_plain(kafka, request):
    assert check(kafka, request) == ([0, 2] if "offset-gaps" in request.node.name else [0, 1])

@pytest.mark.kbroker_scenarios
def test_usual(kafka, request):
    check(kafka, request)

@pytest.mark.kbroker_scenarios("rejected-batch", "offset-gaps", topic="other")
def test_chosen(kafka, request):
    assert check(kafka, request) == [0, 1]

def test_unrelated():
    pass
"""

USUAL = ["[redelivery]", "[rebalance]", "[offset-gaps]", "[late-partition]"]


@pytest.mark.parametrize(
    ("options", "plain"),
    [
        ([], [""]),
        (["--kbroker-scenario=rejected-batch"], ["[rejected-batch]"]),
        (["--kbroker-scenarios", "--kbroker-scenario=rejected-batch"], [*USUAL, "[rejected-batch]"]),
    ],
)
def test_each_run_is_named_after_its_scenario(pytester: pytest.Pytester, options: list[str], plain: list[str]) -> None:
    pytester.makepyfile(TESTS)
    result = pytester.runpytest_subprocess("-v", *options)
    assert result.ret == 0
    passed = [line.split("::")[1].split()[0] for line in result.outlines if " PASSED" in line]
    assert passed == [
        *(f"test_plain{name}" for name in plain),
        *(f"test_usual{name}" for name in USUAL),
        "test_chosen[rejected-batch]",
        "test_chosen[offset-gaps]",
        "test_unrelated",
    ]
    result.stdout.fnmatch_lines(["*scenarios without effect*", "*test_usual?redelivery?: no member of a consumer*"])
    result.stdout.no_fnmatch_line("*test_usual?offset-gaps?: *")


def test_an_unknown_scenario_is_an_error(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("import pytest\n@pytest.mark.kbroker_scenarios('chaos')\ndef test_it(): pass")
    pytester.runpytest_subprocess().stdout.fnmatch_lines(['*unknown scenario "chaos" (valid values: redelivery*'])


OWN_CLIENTS = """
import asyncio, aiokafka, pytest, pytest_asyncio

@pytest_asyncio.fixture
async def billed(kbroker):
    kbroker.create_topic("orders")
    settings = {"group_id": "billing", "auto_offset_reset": "earliest", "heartbeat_interval_ms": 100}
    done = asyncio.Event()
    async with (
        aiokafka.AIOKafkaConsumer("orders", bootstrap_servers=kbroker.bootstrap, **settings) as consumer,
        aiokafka.AIOKafkaProducer(bootstrap_servers=kbroker.bootstrap) as producer,
    ):
        async def bill():
            async for order in consumer:
                await producer.send_and_wait("invoices", order.value)
                await consumer.commit()
                done.set()
        task = asyncio.create_task(bill())
        yield done
        task.cancel()

@pytest.mark.asyncio
async def test_bills(kbroker, billed):
    kbroker.produce("orders", "a")
    await billed.wait()

@pytest.mark.kbroker_no_scenario
def test_opts_out(kbroker):
    assert all(state["ended"] for state in kbroker.scenarios())

def test_idle(kbroker):
    pass
"""


def test_a_duplicate_after_the_body_fails_its_test(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KBROKER_SCENARIO", "redelivery")
    monkeypatch.setenv("KBROKER_FAIL_ON_WARNINGS", "true")
    pytester.makepyfile(OWN_CLIENTS)
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(passed=2, failed=1)
    result.stdout.fnmatch_lines(
        ["*test_bills: duplicate-write: *topic invoices*", "kbroker: 1 of 2 scenarios took effect, 1 warning"]
    )


def test_a_run_says_that_it_had_no_test_to_repeat(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("def test_it(kbroker): pass")
    pytester.runpytest_subprocess("--kbroker-scenarios").stdout.fnmatch_lines(["kbroker: 0 of 0 *KBROKER_SCENARIO*"])


SUBTESTS = """
import unittest, pytest
from confluent_kafka import Producer

def send(kafka, acks):
    assert [state["ended"] for state in kafka.scenarios()] == [False]
    producer = Producer({**kafka.client_config, "acks": acks})
    producer.produce("orders", acks)
    producer.flush()
    kafka.records("orders", 1 if acks == "all" else 2)

@pytest.mark.parametrize("second", ["-1", "0"])
def test_fixture(kafka, subtests, second):
    for acks in "all", second:
        with subtests.test(acks):
            send(kafka, acks)

class TestUnittest(unittest.TestCase):
    @pytest.fixture(autouse=True)
    def use(self, kafka):
        self.kafka = kafka

    def test_method(self):
        for acks in "all", "0":
            with self.subTest(acks):
                send(self.kafka, acks)
"""


def test_the_scenario_and_the_check_last_for_all_subtests(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KBROKER_SCENARIO", "redelivery")
    monkeypatch.setenv("KBROKER_FAIL_ON_WARNINGS", "true")
    pytester.makepyfile(SUBTESTS)
    result = pytester.runpytest_subprocess("-rf")
    failed = [line.split("::")[-1] for line in result.outlines if line.startswith(("FAILED", "SUBFAIL"))]
    assert [line.split()[0] for line in failed] == ["test_fixture[0]", "test_method"]
    assert sum(line.startswith("kbroker: warning acks-0: ") for line in result.outlines) == 2


CLEANING_SUBTESTS = """
import pytest
from confluent_kafka import Producer

def send(kafka, acks):
    producer = Producer({**kafka.client_config, "acks": acks})
    producer.produce("orders", acks)
    producer.flush()
    kafka.records("orders", 1)

@pytest.mark.parametrize("first", ["all", "0"])
def test_subtests(kafka, subtests, first):
    for acks in first, "all":
        with subtests.test(acks):
            kafka.clean()
            send(kafka, acks)

@pytest.fixture
def careless_teardown(kbroker):
    yield
    kbroker.clean()
    send(kbroker, "0")

def test_leaves_a_warning(careless_teardown):
    pass

def test_starts_with_clean(kbroker):
    assert kbroker.warnings()
    kbroker.clean()
"""


def test_clean_keeps_the_warnings_of_all_subtests(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KBROKER_FAIL_ON_WARNINGS", "true")
    pytester.makepyfile(CLEANING_SUBTESTS)
    result = pytester.runpytest_subprocess("-rf")
    failed = [line.split("::")[-1] for line in result.outlines if line.startswith(("FAILED", "SUBFAIL"))]
    assert [line.split()[0] for line in failed] == ["test_subtests[0]"]
    assert sum(line.startswith("kbroker: warning acks-0: ") for line in result.outlines) == 1
