"""The application's HTTP mocks don't see the package's calls."""

import pytest

pytest_plugins = ["pytester"]

TESTS = """
import httpretty, pytest, vcr

@pytest.fixture(scope="session", autouse=True)
def mocked():
    with {mock}:
        yield

def test_passes(kafka):
    with kafka.cluster() as cluster:
        cluster.produce("orders", "a" * 100_000)
        assert len(cluster.records("orders", 1)[0].text) == 100_000

def test_fails(kafka):
    kafka.produce("orders", "a")
    assert False
"""


@pytest.mark.parametrize(
    "mock", ["httpretty.enabled(allow_net_connect=False)", "vcr.use_cassette('none.yaml', record_mode='none')"]
)
def test_calls_and_the_report_work_while_a_mock_rejects_all_requests(pytester: pytest.Pytester, mock: str) -> None:
    pytester.makepyfile(TESTS.format(mock=mock))
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["*orders: 1 partition, offsets 0-1"])
