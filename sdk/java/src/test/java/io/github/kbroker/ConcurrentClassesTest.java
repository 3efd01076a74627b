package io.github.kbroker;

import static io.github.kbroker.Suites.assertPassed;
import static io.github.kbroker.Suites.run;
import static io.github.kbroker.Suites.runConcurrently;
import static io.github.kbroker.Suites.values;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.MINUTES;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.TestInstance.Lifecycle;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.parallel.Isolated;
import org.junit.jupiter.api.parallel.ResourceLock;
import org.junit.platform.launcher.listeners.TestExecutionSummary;

/** Classes that share a broker. Each pair tries to overlap in the worst way, and gives up if JUnit prevents that. */
@Isolated // a test sets a system property
class ConcurrentClassesTest {
  private static final int OVERLAP_MILLIS = 400;

  private static CountDownLatch first;
  private static CountDownLatch second;
  private static int overlapMillis;

  @BeforeEach
  void newLatches() {
    first = new CountDownLatch(1);
    second = new CountDownLatch(1);
    overlapMillis = OVERLAP_MILLIS;
  }

  private static void tryToAwait(CountDownLatch latch) {
    try {
      latch.await(overlapMillis, MILLISECONDS);
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  /** Leaves time for another class between its two tests. */
  @KeepKafkaData
  abstract static class Keeper {
    Keeper() {
      if (first.getCount() == 0) tryToAwait(second);
    }

    @RepeatedTest(2)
    void hasItsData(Kbroker kafka, RepetitionInfo test) {
      kafka.produce("kept", "mine");
      first.countDown();
      assertEquals(test.getCurrentRepetition(), values(kafka, "kept").size());
    }
  }

  /** Starts after the keeper's first test. */
  @ExtendWith(AfterFirst.class)
  abstract static class Intruder {
    @Test
    void resets() {}
  }

  static class AfterFirst implements BeforeAllCallback, AfterAllCallback {
    @Override
    public void beforeAll(ExtensionContext context) {
      tryToAwait(first);
    }

    @Override
    public void afterAll(ExtensionContext context) {
      second.countDown();
    }
  }

  @KbrokerTest(topics = "kept")
  static class AnnotatedKeeper extends Keeper {}

  @KbrokerTest(topics = "kept")
  static class AnnotatedIntruder extends Intruder {}

  @Test
  void aClassKeepsItsData() {
    assertPassed(3, runConcurrently(AnnotatedKeeper.class, AnnotatedIntruder.class));
  }

  static class Enclosing {
    @Nested
    @KbrokerTest(topics = "kept")
    class NestedKeeper extends Keeper {}
  }

  @Test
  void aNestedClassKeepsItsData() {
    assertPassed(3, runConcurrently(Enclosing.class, AnnotatedIntruder.class));
  }

  @KbrokerTest(topics = {"kept", "named"})
  static class NamedKeeper extends Keeper {}

  @KbrokerTest(topics = "named")
  static class NamedIntruder extends Intruder {}

  @Test
  void allTopicsLeadToTheBrokerAtKbrokerUrl() {
    try (Kbroker named = Kbroker.start()) {
      System.setProperty("kbroker.url", named.url());
      assertPassed(3, runConcurrently(NamedKeeper.class, NamedIntruder.class));
    } finally {
      System.clearProperty("kbroker.url");
    }
  }

  static class FieldKeeper extends Keeper {
    @RegisterExtension
    static final KbrokerExtension kafka = new KbrokerExtension("kept");
  }

  static class FieldIntruder extends Intruder {
    @RegisterExtension
    static final KbrokerExtension kafka = new KbrokerExtension("kept");
  }

  @Test
  void withAFieldTheResetFailsAndNamesBothClasses() {
    overlapMillis = 60_000; // nothing prevents this overlap
    TestExecutionSummary summary = runConcurrently(FieldKeeper.class, FieldIntruder.class);
    assertEquals(2, summary.getTestsSucceededCount());
    String message = summary.getFailures().get(0).getException().getMessage();
    for (String part : List.of(FieldKeeper.class.getName(), FieldIntruder.class.getName(), "@ResourceLock")) {
      assertTrue(message.contains(part), part + " is missing in: " + message);
    }
    assertPassed(1, run(FieldIntruder.class));
  }

  @ResourceLock("kafka")
  static class LockedKeeper extends FieldKeeper {}

  @ResourceLock("kafka")
  static class LockedIntruder extends FieldIntruder {}

  @Test
  void withAFieldTheSuggestedLockWorks() {
    assertPassed(3, runConcurrently(LockedKeeper.class, LockedIntruder.class));
  }

  /** Runs a consumer for all of its tests, in the same group as the other subclass. */
  @KbrokerTest(topics = "served")
  abstract static class Service {
    private static final Map<Class<?>, Thread> THREADS = new ConcurrentHashMap<>();

    @BeforeAll
    static void start(Kbroker kafka, TestInfo info) {
      Class<?> test = info.getTestClass().orElseThrow();
      Map<String, Object> config = Json.with(kafka.clientConfig(), "group.id", "service", "auto.offset.reset",
          "earliest", "heartbeat.interval.ms", "50", "fetch.max.wait.ms", "50");
      THREADS.put(test, new Thread(() -> {
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
          consumer.subscribe(List.of("served"));
          while (THREADS.containsKey(test)) {
            consumer.poll(Duration.ofMillis(20)).forEach(record -> kafka.produce("servers", test.getName()));
          }
        }
      }));
      THREADS.get(test).start();
    }

    @AfterAll
    static void stop(TestInfo info) throws InterruptedException {
      THREADS.remove(info.getTestClass().orElseThrow()).join();
    }

    @RepeatedTest(3)
    void itsOwnConsumerGetsTheRecord(Kbroker kafka) {
      kafka.produce("served", "order");
      assertEquals(getClass().getName(), kafka.within(Duration.ofMinutes(1)).records("servers", 1).get(0).text());
    }
  }

  static class OneService extends Service {}

  static class OtherService extends Service {}

  @Test
  void aClassGetsItsOwnRecords() {
    assertPassed(6, runConcurrently(OneService.class, OtherService.class));
  }

  /** Has the broker while the other class gets the lock that its test needs. */
  @KbrokerTest(topics = "locked")
  static class LockOnMethod {
    @BeforeAll
    static void setUp() {
      first.countDown();
      tryToAwait(second);
    }

    @Test
    @ResourceLock("database")
    void runs() {}
  }

  static class HasItsLock extends AfterFirst {
    @Override
    public void beforeAll(ExtensionContext context) {
      super.beforeAll(context);
      second.countDown();
    }
  }

  @ExtendWith(HasItsLock.class)
  @KbrokerTest(topics = "locked")
  @ResourceLock("database")
  static class LockOnClass {
    @Test
    void runs() {}
  }

  @Test
  void otherResourceLocksCauseNoDeadlock() {
    assertPassed(2, runConcurrently(LockOnMethod.class, LockOnClass.class));
  }

  @TestInstance(Lifecycle.PER_CLASS)
  static class OneInstanceWithLock {
    @RegisterExtension
    static final KbrokerExtension kafka = new KbrokerExtension("locked");

    OneInstanceWithLock() {
      first.countDown();
      tryToAwait(second);
    }

    @Test
    @ResourceLock("database")
    void runs() {}
  }

  @Test
  void aSingleInstanceCausesNoDeadlock() {
    assertPassed(2, runConcurrently(OneInstanceWithLock.class, LockOnClass.class));
  }

  @KbrokerTest(topics = "north")
  static class North {
    @Test
    void meets() throws InterruptedException {
      first.countDown();
      assertTrue(second.await(1, MINUTES));
    }
  }

  @KbrokerTest(topics = "south")
  static class South {
    @Test
    void meets() throws InterruptedException {
      second.countDown();
      assertTrue(first.await(1, MINUTES));
    }
  }

  @Test
  void classesOnDifferentBrokersRunInParallel() {
    assertPassed(2, runConcurrently(North.class, South.class));
  }
}
