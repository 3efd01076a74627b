"""A fixture's data lasts as long as the fixture. Where it can't, a failed test's report names the fixtures."""

import pytest

pytest_plugins = ["pytester"]

CONFTEST = """
    import threading
    import pytest
    from confluent_kafka import Consumer
    from confluent_kafka.admin import AdminClient, UserScramCredentialUpsertion, ScramCredentialInfo, ScramMechanism

    @pytest.fixture
    def log(kafka):
        return lambda: [r.text for r in kafka.records("log")]

    def writer(name, scope, **options):
        @pytest.fixture(scope=scope, name=name, **options)
        def write(kbroker, request):
            kbroker.produce("log", getattr(request, "param", name))
        return write

    _customer = writer("customer", "module", params=["ann", "bob"])
    _of_class, _of_module = writer("of_class", "class"), writer("of_module", "module")
    _of_session = writer("of_session", "session")

    @pytest.fixture(scope="session")
    def address(kbroker):
        return kbroker.bootstrap

    @pytest.fixture(scope="module")
    def unrelated():
        pass

    @pytest.fixture(scope="module")
    def service(kbroker):
        consumer, stop = Consumer({**kbroker.client_config, "group.id": "billing"}), threading.Event()
        consumer.subscribe(["orders"])

        def run():
            while not stop.is_set():
                consumer.poll(0.05)
            consumer.close()

        thread = threading.Thread(target=run)
        thread.start()
        kbroker.wait(group="billing", state="Stable", timeout=60)
        yield
        stop.set()
        thread.join()

    @pytest.fixture(scope="module")
    def admin(kbroker):
        admin = AdminClient(kbroker.client_config)
        user = UserScramCredentialUpsertion("ann", ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096), b"secret")
        admin.alter_user_scram_credentials([user])["ann"].result()
        return admin
"""


def run(pytester: pytest.Pytester, source: str) -> pytest.RunResult:
    pytester.makeini("[pytest]\nkbroker_topics = log orders")
    pytester.makeconftest(CONFTEST)
    pytester.makepyfile(source)
    return pytester.runpytest_subprocess()


@pytest.mark.parametrize("later", ["unrelated", "service"])
def test_a_second_value_has_none_of_the_first_values_records(pytester: pytest.Pytester, later: str) -> None:
    source = f"""
        def test(customer, {later}, log, request):
            assert log() == [request.node.callspec.params["customer"]]
    """
    run(pytester, source).assert_outcomes(passed=2)


def test_a_later_fixture_keeps_data_that_is_no_record(pytester: pytest.Pytester) -> None:
    source = """
        def test(customer, admin, kafka):
            assert list(admin.describe_user_scram_credentials().result()) == ["ann"]
    """
    run(pytester, source).assert_outcomes(passed=2)


def test_a_later_session_fixture_does_not_keep_the_data_of_a_class(pytester: pytest.Pytester) -> None:
    source = """
        class TestClass:
            def test_first(self, of_class, log): assert log() == ["of_class"]
            def test_second(self, of_class, address, log): assert log() == ["of_class"]

        def test_afterwards(log): assert log() == []
    """
    run(pytester, source).assert_outcomes(passed=3)


@pytest.mark.parametrize(
    "declare",
    [
        'kbroker.create_topic("events", 3)',
        'kbroker.register_schema("events-value", {"type": "string"})',
        'own = AdminClient(kbroker.client_config); own.create_topics([NewTopic("events", 3)])["events"].exception()',
    ],
    ids=["topic", "schema", "client"],
)
def test_a_later_fixture_keeps_what_an_earlier_one_had_created_too(pytester: pytest.Pytester, declare: str) -> None:
    source = f"""
        from urllib.request import urlopen
        import pytest
        from confluent_kafka.admin import AdminClient, NewTopic

        @pytest.fixture(scope="class")
        def early(kbroker): {declare}

        @pytest.fixture(scope="session")
        def late(kbroker): {declare}

        class TestClass:
            def test_first(self, early, kafka): pass
            def test_second(self, early, late, kafka): pass

        def test_afterwards(late, kafka):
            topics = [topic["name"] for topic in kafka.call("GET", "/topics")]
            assert "events" in topics or b"events" in urlopen(kafka.registry_url + "/subjects").read()
    """
    run(pytester, source).assert_outcomes(passed=3)


def test_clean_removes_all_data_in_a_run_without_the_plugins_resets(pytester: pytest.Pytester) -> None:
    source = """
        def test_first(kbroker): kbroker.produce("log", "test")

        def test_second(kbroker, of_session):
            kbroker.clean()
            assert kbroker.records("log") == []
    """
    run(pytester, source).assert_outcomes(passed=2)


def test_getfixturevalue_of_kafka_keeps_the_data_of_a_module(pytester: pytest.Pytester) -> None:
    source = """
        import pytest

        @pytest.mark.parametrize("i", range(3))
        def test(of_module, request, i):
            kafka = request.getfixturevalue("kafka")
            assert [r.text for r in kafka.records("log")] == ["of_module"]
            kafka.produce("log", "test")
    """
    run(pytester, source).assert_outcomes(passed=3)


def test_a_fixture_without_data_does_not_save_that_of_earlier_tests(pytester: pytest.Pytester) -> None:
    source = """
        def test_without_a_reset(kbroker): kbroker.produce("log", "test")
        def test_with_a_fixture(address, request): assert request.getfixturevalue("log")() == []
    """
    run(pytester, source).assert_outcomes(passed=2)


@pytest.mark.parametrize("first", ["", "kafka"])
def test_a_fixture_that_a_running_test_requests_keeps_its_data(pytester: pytest.Pytester, first: str) -> None:
    source = f"""
        def test_first(request, {first}):
            request.getfixturevalue("of_module")
            request.getfixturevalue("kbroker").produce("log", "test")

        def test_second(log): assert log() == ["of_module"]
    """
    run(pytester, source).assert_outcomes(passed=2)


@pytest.mark.parametrize(
    ("source", "note"),
    [
        (
            "def test(customer, of_module, log): assert len(log()) == 2",
            "*still has the data of the module fixture customer?'ann'?*that of the module fixture of_module*",
        ),
        (
            """
            class TestClass:
                def test_first(self, of_class, kafka): pass
                def test_second(self, of_session, kafka): pass
            def test_afterwards(log): assert log() == ["of_session"]
            """,
            "*still has the data of the class fixture of_class*that of the session fixture of_session*",
        ),
        (
            """
            class TestWithoutReset:
                def test_first(self, of_class): pass
            def test_without_a_reset(of_session): pass
            def test_afterwards(log): assert log() == ["of_session"]
            """,
            "*still has the data of the class fixture of_class*that of the session fixture of_session*",
        ),
        (
            """
            def test_first(kafka, log, request):
                kafka.produce("log", "test")
                request.getfixturevalue("of_module")
                assert log() == ["test", "of_module"]
            def test_second(log): assert log() == ["of_module"]
            """,
            "The data of the module fixture of_module lasts only until the next reset*",
        ),
    ],
    ids=["second value", "during a class", "after a class", "running test"],
)
def test_the_report_names_fixtures_whose_data_is_mixed(pytester: pytest.Pytester, source: str, note: str) -> None:
    result = run(pytester, source)
    assert result.parseoutcomes()["failed"] == 1
    result.stdout.fnmatch_lines([note])


def run_with_a_topic_unless_it_exists(pytester: pytest.Pytester, arguments: str, tests: str) -> pytest.RunResult:
    """The module fixture `early` has these arguments. The session fixture `late` creates the same topic."""
    pytester.makeconftest(f"""
        import pytest
        from confluent_kafka.admin import AdminClient, NewTopic

        def ensure_topic(kbroker):
            admin = AdminClient(kbroker.client_config)
            if "events" not in admin.list_topics().topics:
                admin.create_topics([NewTopic("events", 3)])["events"].result()

        @pytest.fixture(scope="module")
        def early({arguments}): ensure_topic(kbroker)

        @pytest.fixture(scope="session")
        def late(kbroker): ensure_topic(kbroker)
    """)
    last = 'def test(late, kafka): assert len(kafka.call("GET", "/topics/events")["partitions"]) == 3'
    pytester.makepyfile(test_a=tests, test_b="def test(late): pass", test_c=last)
    return pytester.runpytest_subprocess()


@pytest.mark.parametrize(
    "tests",
    ["def test_first(early, kafka): pass\ndef test_second(late, kafka): pass", "def test(early): pass"],
    ids=["during a module", "after a module"],
)
def test_the_report_says_which_fixture_to_set_up_first(pytester: pytest.Pytester, tests: str) -> None:
    result = run_with_a_topic_unless_it_exists(pytester, "kbroker", tests)
    assert result.parseoutcomes()["failed"] == 1
    result.stdout.fnmatch_lines(
        ["The data of the module fixture early has ended*set up the session fixture late first*argument of*early."]
    )
    assert run_with_a_topic_unless_it_exists(pytester, "kbroker, late", tests).ret == pytest.ExitCode.OK


def test_data_that_cannot_be_saved_fails_only_a_test_that_resets(pytester: pytest.Pytester) -> None:
    source = """
        import pytest

        @pytest.fixture(scope="module")
        def outage(kbroker):
            kbroker.produce("log", "outage")
            kbroker.broker(1, "kill")

        def test_without_a_reset(outage): pass
        def test_with_a_reset(outage, kafka): pass
    """
    result = run(pytester, source)
    result.assert_outcomes(passed=1, errors=1)
    result.stdout.fnmatch_lines(["*the data of the module fixture outage couldn't be saved*"])
