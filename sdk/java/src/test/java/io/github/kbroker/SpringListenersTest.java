package io.github.kbroker;

import static io.github.kbroker.Suites.assertPassed;
import static io.github.kbroker.Suites.run;
import static io.github.kbroker.Suites.runConcurrently;
import static io.github.kbroker.Suites.values;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;
import static org.springframework.test.annotation.DirtiesContext.ClassMode.AFTER_EACH_TEST_METHOD;
import static org.springframework.test.annotation.DirtiesContext.ClassMode.BEFORE_CLASS;
import static org.springframework.test.annotation.DirtiesContext.ClassMode.BEFORE_EACH_TEST_METHOD;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.TestInstance.Lifecycle;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.parallel.ResourceLock;
import org.junit.platform.launcher.listeners.TestExecutionSummary;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.springframework.test.context.TestContextManager;
import org.springframework.test.context.TestPropertySource;

/** Spring's listeners get their test's records, and no others. */
class SpringListenersTest {
  /** Members join well after their context has started, as they do on a busy machine. */
  private static final String SLOW_JOIN = "--set=group.initial.rebalance.delay.ms=300";
  private static final String EARLIEST = "spring.kafka.consumer.auto-offset-reset=earliest";
  /** A member rejoins after a test that has produced to a partition with setup records. */
  private static final String FAST_HEARTBEATS = "spring.kafka.consumer.heartbeat-interval=100ms";

  /** Copies each record of "in" to "out", with the name of its context. */
  @EnableAutoConfiguration
  static class Echo {
    final List<String> received = new CopyOnWriteArrayList<>();
    @Autowired
    KafkaTemplate<String, String> template;
    @Value("${name:echo}")
    String name;

    @KafkaListener(id = "echo", topics = "in", properties = "fetch.max.wait.ms=50")
    void echo(String value) {
      received.add(value);
      template.send("out", name + " " + value).join();
    }

    @KafkaListener(id = "idle", topics = "unused", autoStartup = "${idle:false}", properties = "fetch.max.wait.ms=50")
    void ignore(String value) {}
  }

  @SpringBootTest(classes = Echo.class, properties = "spring.main.banner-mode=off")
  abstract static class WithEcho {
    @Autowired
    Echo echo;
    @Autowired
    KafkaListenerEndpointRegistry listeners;
  }

  /** Produces a record, and checks which results follow those that the test has started with. */
  static void assertEchoes(Kbroker kafka, String name, String... before) {
    kafka.produce("in", "test");
    List<String> expected = new ArrayList<>(List.of(before));
    expected.add(name + " test");
    kafka.records("out", expected.size());
    kafka.caughtUp("echo");
    assertEquals(expected, values(kafka, "out"));
  }

  @KbrokerTest(topics = {"in:2", "out"}, flags = SLOW_JOIN)
  @TestPropertySource(properties = "spring.kafka.listener.concurrency=2")
  static class WithDefaults extends WithEcho {
    static final Set<String> members = new HashSet<>();

    @BeforeEach
    void produce(Kbroker kafka) {
      assertEquals(0, kafka.countRequests(Requests.of("JoinGroup")));
      kafka.produce("in", NewRecord.of("left").partition(0), NewRecord.of("right").partition(1));
    }

    @RepeatedTest(3)
    void getsItsRecords(Kbroker kafka) {
      kafka.records("out", 2);
      kafka.caughtUp("echo");
      assertEquals(List.of("echo left", "echo right"), values(kafka, "out").stream().sorted().toList());
      kafka.group("echo").members().forEach(member -> members.add(member.id()));
      assertEquals(2, members.size(), "a reset has made the members rejoin");
    }
  }

  @Test
  void aTestWaitsForTheListenersWhichThenStayInTheirGroup() {
    assertPassed(3, run(WithDefaults.class));
  }

  @KbrokerTest(topics = {"in", "out", "failing"})
  @TestPropertySource(properties = {"spring.kafka.consumer.enable-auto-commit=true",
      "spring.kafka.consumer.auto-commit-interval=1h"})
  static class WithFailingListOffsets extends WithEcho {
    @BeforeAll
    static void failFirstLookups(Kbroker kafka) {
      kafka.fail(Requests.of("ListOffsets").topic("in"), Failure.error("OFFSET_NOT_AVAILABLE").times(3));
    }

    @Test
    void getsItsRecord(Kbroker kafka) {
      kafka.produce("in", "test");
      assertEquals("echo test", kafka.records("out", 1).get(0).text());
    }
  }

  @Test
  void aFailedListOffsetsIsNoPosition() {
    assertPassed(1, run(WithFailingListOffsets.class));
  }

  @KbrokerTest(topics = {"in", "out", "setup"}, flags = SLOW_JOIN)
  @TestInstance(Lifecycle.PER_CLASS)
  @TestPropertySource(properties = FAST_HEARTBEATS)
  static class ProducesInItsSetup extends WithEcho {
    @BeforeAll
    void setUp(Kbroker kafka) {
      assertEchoes(kafka, "echo");
    }

    @RepeatedTest(2)
    void hasTheResult(Kbroker kafka) {
      assertEchoes(kafka, "echo", "echo test");
    }
  }

  @KbrokerTest(topics = {"in", "out", "setup"}, flags = SLOW_JOIN)
  static class AfterTheSetup {
    @Test
    void runs() {}
  }

  @Test
  void aSetupMethodWaitsForTheListenersToo() {
    for (int run = 0; run < 2; run++) assertPassed(3, run(ProducesInItsSetup.class, AfterTheSetup.class));
  }

  @KbrokerTest(topics = {"in", "out", "before"}, flags = SLOW_JOIN)
  @TestPropertySource(properties = FAST_HEARTBEATS)
  static class ProducesBeforeItsContext extends WithEcho {
    @BeforeAll
    static void setUp(Kbroker kafka) {
      kafka.produce("in", "setup");
    }

    @RepeatedTest(3)
    void getsItsRecord(Kbroker kafka) {
      assertEchoes(kafka, "echo");
      assertEquals(List.of("setup", "test"), values(kafka, "in"));
    }
  }

  @Test
  void theSetupHasThePositionsOfTheListeners() {
    assertPassed(3, run(ProducesBeforeItsContext.class));
  }

  @KbrokerTest(topics = {"in", "out", "unused"})
  @TestPropertySource(properties = {"name=a", "idle=true", EARLIEST})
  static class FirstOfA extends WithEcho {
    @Test
    void stopsAListener(Kbroker kafka) {
      assertEchoes(kafka, "a");
      listeners.getListenerContainer("idle").stop();
    }
  }

  @KbrokerTest(topics = {"in", "out", "unused"})
  @TestPropertySource(properties = "name=b")
  static class FirstOfB extends WithEcho {
    @RepeatedTest(2)
    void isAloneInItsGroup(Kbroker kafka) {
      assertEchoes(kafka, "b");
      assertEquals(1, kafka.group("echo").members().size());
    }
  }

  @KbrokerTest(topics = {"in", "out", "unused"})
  static class WithoutSpring {
    @Test
    void hasNoListener(Kbroker kafka) {
      assertEquals(List.of(), kafka.call("GET", "/groups", null));
      kafka.produce("in", "for nobody");
    }
  }

  @KbrokerTest(topics = {"in", "out", "unused"})
  @TestPropertySource(properties = {"name=a", "idle=true", EARLIEST})
  static class SecondOfA extends WithEcho {
    @Test
    void hasTheListenersThatWereRunning(Kbroker kafka) {
      assertEchoes(kafka, "a");
      assertEquals(List.of("test", "test"), echo.received);
    }

    @Test
    void hasNoOthers() {
      assertFalse(listeners.getListenerContainer("idle").isRunning());
    }
  }

  static class SecondOfB extends FirstOfB {}

  @Test
  void onlyTheContextOfTheRunningClassConsumes() {
    assertPassed(8, run(FirstOfA.class, FirstOfB.class, WithoutSpring.class, SecondOfA.class, SecondOfB.class));
  }

  /** Does what Cucumber and JUnit 4 do before a test. */
  static void prepareInOtherRunner(Object test) throws Exception {
    new TestContextManager(test.getClass()).prepareTestInstance(test);
  }

  @KbrokerTest(topics = {"in", "out", "leaked"})
  static class AfterALeak extends WithEcho {}

  @Test
  void aNewContextOfAnotherRunnerKeepsNoLeakedConsumer() throws Exception {
    Kbroker kafka = Kbroker.shared("in", "out", "leaked");
    try (var leaked = leak(kafka)) {
      prepareInOtherRunner(new AfterALeak());
      kafka.clean();
      assertNoLeak(kafka);
    }
  }

  /** Returns a member of the group "leaked" that no longer polls. */
  static KafkaConsumer<String, String> leak(Kbroker kafka) {
    Map<String, Object> config = new HashMap<>(kafka.clientConfig());
    config.put("group.id", "leaked");
    var leaked = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    leaked.subscribe(List.of("leaked"));
    while (leaked.assignment().isEmpty()) leaked.poll(Duration.ofMillis(20));
    return leaked;
  }

  static void assertNoLeak(Kbroker kafka) {
    assertFalse(Json.maps(kafka.call("GET", "/groups", null)).stream().map(Group::of)
        .anyMatch(group -> group.id().equals("leaked")), "the reset has kept the leaked consumer");
  }

  @KbrokerTest(topics = {"in", "out", "leaked", "borrowed"})
  static class Borrowed extends WithEcho {
    @Test
    void echoesWithoutTheLeak(Kbroker kafka) {
      assertNoLeak(kafka);
      assertEchoes(kafka, "echo");
    }
  }

  @KbrokerTest(topics = {"in", "out", "leaked", "borrowed"})
  static class StopsBorrowed {
    @Test
    void runs() {}
  }

  @Test
  void cleanKeepsTheListenersThatAnotherRunnerRestartsButNoLeakedConsumer() throws Exception {
    assertPassed(2, run(Borrowed.class, StopsBorrowed.class));
    Kbroker kafka = Kbroker.shared("in", "out", "leaked", "borrowed");
    try (var leaked = leak(kafka)) {
      prepareInOtherRunner(new Borrowed());
      for (int test = 0; test < 2; test++) {
        kafka.clean();
        assertNoLeak(kafka);
        assertEchoes(kafka, "echo");
      }
    }
  }

  @Test
  void jupiterGetsTheListenersThatAnotherRunnerRestartsButNoLeakedConsumer() throws Exception {
    assertPassed(2, run(Borrowed.class, StopsBorrowed.class));
    try (var leaked = leak(Kbroker.shared("in", "out", "leaked", "borrowed"))) {
      prepareInOtherRunner(new Borrowed());
      assertPassed(1, run(Borrowed.class));
    }
  }

  @KbrokerTest(topics = {"in", "out", "rivals"})
  @TestPropertySource(properties = "name=a")
  static class RivalA extends WithEcho {
    @Test
    void runs() {}
  }

  @TestPropertySource(properties = "name=b")
  static class RivalB extends RivalA {}

  @Test
  void listenersThatAnotherRunnerRestartsAreAloneInTheirGroup() throws Exception {
    assertPassed(2, run(RivalA.class, RivalB.class));
    Kbroker kafka = Kbroker.shared("in", "out", "rivals");

    prepareInOtherRunner(new RivalA());
    assertEchoes(kafka, "a");
    prepareInOtherRunner(new RivalB());
    assertEchoes(kafka, "b", "a test");
  }

  @KbrokerTest(topics = {"out", "created"})
  @TestPropertySource(properties = "spring.kafka.listener.missing-topics-fatal=true")
  static class CreatesItsTopic extends WithEcho {
    @BeforeAll
    static void setUp(Kbroker kafka) {
      kafka.createTopic("in", 1);
    }

    @Test
    void getsItsRecord(Kbroker kafka) {
      assertEchoes(kafka, "echo");
    }
  }

  @KbrokerTest(topics = {"out", "created"})
  static class InBetween {
    @Test
    void runs() {}
  }

  @Test
  void listenersRestartAfterASetupThatHasNoContext() {
    for (int run = 0; run < 2; run++) assertPassed(2, run(CreatesItsTopic.class, InBetween.class));
  }

  @KbrokerTest(topics = {"in", "out", "shared"})
  static class FirstOfShared extends WithEcho {
    static final Set<String> members = new HashSet<>();

    @Test
    void hasTheSameMember(Kbroker kafka) {
      assertEchoes(kafka, "echo");
      members.add(kafka.group("echo").members().get(0).id());
      assertEquals(1, members.size());
    }
  }

  static class SecondOfShared extends FirstOfShared {}

  @Test
  void aContextKeepsRunningForItsNextClass() {
    assertPassed(2, run(FirstOfShared.class, SecondOfShared.class));
  }

  abstract static class WithField extends WithEcho {
    @RegisterExtension
    static final KbrokerExtension kafka = new KbrokerExtension("in", "out", "field");

    @RepeatedTest(2)
    void getsItsRecord() {
      assertEchoes(kafka, echo.name);
    }
  }

  @TestPropertySource(properties = "name=a")
  @ResourceLock("kafka")
  static class FieldOfA extends WithField {}

  @TestPropertySource(properties = "name=b")
  @ResourceLock("kafka")
  static class FieldOfB extends WithField {}

  @Test
  void aStaticFieldDoesTheSame() {
    assertPassed(4, runConcurrently(FieldOfA.class, FieldOfB.class));
  }

  @KbrokerTest(topics = {"in", "out", "nested"})
  @TestPropertySource(properties = "name=outer")
  static class Enclosing extends WithEcho {
    @Test
    void getsItsRecord(Kbroker kafka) {
      assertEchoes(kafka, "outer");
    }

    @Nested
    class SameContext {
      @Test
      void getsItsRecord(Kbroker kafka) {
        assertEchoes(kafka, "outer");
      }
    }

    @Nested
    @TestPropertySource(properties = "name=inner")
    class OwnContext {
      @Test
      void getsItsRecord(Kbroker kafka) {
        assertEchoes(kafka, "inner");
      }

      @Test
      void fails() {
        fail("on purpose");
      }
    }
  }

  @Test
  void aNestedClassWithItsOwnContextIsAnotherClass() {
    TestExecutionSummary summary = run(Enclosing.class);
    assertEquals(3, summary.getTestsSucceededCount());
    String notes = Arrays.toString(summary.getFailures().get(0).getException().getSuppressed());
    assertTrue(notes.contains("The listeners of " + Enclosing.class.getName() + " are stopped"), notes);
  }

  /** The records of "in" that were there when the context created its beans. */
  static class Startup {
    final List<String> found = values(Kbroker.shared("in", "out", "dirty"), "in");
  }

  @KbrokerTest(topics = {"in", "out", "dirty"})
  @Import(Startup.class)
  @DirtiesContext(classMode = AFTER_EACH_TEST_METHOD)
  abstract static class Dirties extends WithEcho {}

  @TestPropertySource(properties = EARLIEST)
  static class DirtiesAfter extends Dirties {
    @RepeatedTest(2)
    void seesNoEarlierRecord(Kbroker kafka, @Autowired Startup startup) {
      assertEquals(List.of(), startup.found);
      assertEchoes(kafka, "echo");
      assertEquals(List.of("test"), echo.received);
    }
  }

  @DirtiesContext(classMode = BEFORE_EACH_TEST_METHOD)
  static class DirtiesBefore extends DirtiesAfter {}

  @Test
  void aNewContextStartsOnAResetBroker() {
    assertPassed(4, run(DirtiesAfter.class, DirtiesBefore.class));
  }

  /** The order of the annotations makes Spring replace the context after the test's reset. */
  @KbrokerTest(topics = {"in", "out", "replaced"}, flags = SLOW_JOIN)
  @SpringBootTest(classes = Echo.class)
  @DirtiesContext(classMode = BEFORE_EACH_TEST_METHOD)
  static class ReplacedAfterTheReset {
    @BeforeEach
    void produce(Kbroker kafka) {
      assertEchoes(kafka, "echo");
    }

    @RepeatedTest(2)
    void hasTheResult(Kbroker kafka) {
      assertEquals(List.of("echo test"), values(kafka, "out"));
    }
  }

  @Test
  void aContextThatStartsAfterTheResetIsAwaited() {
    assertPassed(2, run(ReplacedAfterTheReset.class));
  }

  @TestPropertySource(properties = {EARLIEST, FAST_HEARTBEATS})
  static class DirtiesWithSetup extends Dirties {
    @BeforeAll
    static void setUp(Kbroker kafka) {
      kafka.produce("in", "setup");
    }

    @RepeatedTest(2)
    void startsOnTheSetup(Kbroker kafka, @Autowired Startup startup) {
      assertEquals(List.of("setup"), startup.found);
      assertEchoes(kafka, "echo", "echo setup");
    }
  }

  @Test
  void aNewContextStartsOnTheSetupOfItsClass() {
    assertPassed(2, run(DirtiesWithSetup.class));
  }

  @KeepKafkaData
  static class DirtiesWithKeptData extends Dirties {
    @RepeatedTest(2)
    void startsOnEarlierRecords(Kbroker kafka, @Autowired Startup startup, RepetitionInfo test) {
      int earlier = test.getCurrentRepetition() - 1;
      assertEquals(Collections.nCopies(earlier, "test"), startup.found);
      assertEchoes(kafka, "echo", Collections.nCopies(earlier, "echo test").toArray(String[]::new));
    }
  }

  @Test
  void aNewContextStartsOnKeptData() {
    assertPassed(2, run(DirtiesWithKeptData.class));
  }

  static class Greeter {
    Greeter(KafkaTemplate<String, String> template) {
      template.send("in", "startup").join();
    }
  }

  @KbrokerTest(topics = {"in", "out", "startup"})
  @TestPropertySource(properties = {EARLIEST, FAST_HEARTBEATS})
  @Import(Greeter.class)
  abstract static class WithGreeter extends WithEcho {}

  @TestInstance(Lifecycle.PER_CLASS)
  static class StartsTheGreeter extends WithGreeter {
    /** The parameter starts the context before the constructor runs. */
    StartsTheGreeter(@Autowired Greeter greeter) {}

    @RepeatedTest(2)
    void hasItsRecord(Kbroker kafka) {
      assertEchoes(kafka, "echo", "echo startup");
    }
  }

  @TestInstance(Lifecycle.PER_CLASS)
  static class ReusesTheGreeter extends WithGreeter {
    @Test
    void hasNoRecord(Kbroker kafka) {
      assertEchoes(kafka, "echo");
    }
  }

  @DirtiesContext(classMode = BEFORE_CLASS)
  static class StartsTheGreeterWithoutSetup extends WithGreeter {
    @Test
    void hasNoRecord(Kbroker kafka) {
      assertEchoes(kafka, "echo");
    }
  }

  @Test
  void startupRecordsStayOnlyInTheSetupThatStartsTheContext() {
    assertPassed(4, run(StartsTheGreeter.class, ReusesTheGreeter.class, StartsTheGreeterWithoutSetup.class));
  }

  static class Unused {
    @Bean
    @Lazy
    org.springframework.context.Lifecycle poller() {
      throw new IllegalStateException("no database");
    }
  }

  @KbrokerTest(topics = {"in", "out", "beans"})
  @Import(Unused.class)
  static class WithLazyBean extends WithEcho {
    @Test
    void getsItsRecord(Kbroker kafka) {
      assertEchoes(kafka, "echo");
    }
  }

  @Test
  void theSearchForListenersCreatesNoBean() {
    assertPassed(1, run(WithLazyBean.class));
  }

  static class FailsLate {
    @EventListener(ContextRefreshedEvent.class)
    void refreshed() {
      throw new IllegalStateException("on purpose");
    }
  }

  @KbrokerTest(topics = {"in", "out", "broken"})
  @Import(FailsLate.class)
  static class WithBrokenContext extends WithEcho {
    @Test
    void neverRuns() {}
  }

  @KbrokerTest(topics = {"in", "out", "broken"})
  static class AfterTheBrokenContext {
    @Test
    void runs() {}
  }

  @Test
  void aContextThatFailsToStartFailsOnlyItsOwnClass() {
    assertEquals(1, run(WithBrokenContext.class).getTotalFailureCount());
    assertPassed(1, run(AfterTheBrokenContext.class));
  }

  @KbrokerTest(topics = {"in", "out", "here"})
  static class ListensElsewhere extends WithEcho {
    @DynamicPropertySource
    static void otherCluster(DynamicPropertyRegistry properties) {
      properties.add("spring.kafka.consumer.bootstrap-servers", Kbroker.shared("in", "elsewhere")::bootstrap);
    }

    @RepeatedTest(2)
    void runs(Kbroker kafka) {
      assertEquals(List.of(), kafka.call("GET", "/groups", null));
    }
  }

  @Test
  void aGroupThatNeverJoinsIsAwaitedOnceAndFailsNoTest() {
    PrintStream out = System.out;
    ByteArrayOutputStream printed = new ByteArrayOutputStream();
    System.setOut(new PrintStream(printed, true, UTF_8));
    try {
      assertPassed(2, run(ListensElsewhere.class));
    } finally {
      System.setOut(out);
    }
    assertEquals(1, printed.toString(UTF_8).lines().filter(line -> line.contains("group echo doesn't exist")).count());
  }
}
