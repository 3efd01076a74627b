package io.github.kbroker;

import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.BeforeTestExecutionCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.HierarchyTraversalMode;

/** The callbacks around each class and test. Concurrent tests use a shared broker one at a time. */
interface TestCycle extends BeforeAllCallback, BeforeEachCallback, BeforeTestExecutionCallback, AfterEachCallback,
    AfterTestExecutionCallback, AfterAllCallback, ParameterResolver {
  /** How long a test waits for exclusive use of the broker. */
  int TURN_MINUTES = 30;

  /** The broker of a test or class. */
  Kbroker kbroker(ExtensionContext context);

  /** Removes the data of earlier classes, before this class's setup runs and its Spring context starts. */
  @Override
  default void beforeAll(ExtensionContext context) throws InterruptedException {
    Kbroker kafka = kbroker(context);
    Object key = List.of(kafka.endpoint.turn, context.getUniqueId());
    if (store(context).get(key) != null) return; // another extension has the same broker
    store(context).put(key, true);
    boolean hasSetup = !AnnotationSupport.findAnnotatedMethods(context.getRequiredTestClass(), BeforeAll.class,
        HierarchyTraversalMode.TOP_DOWN).isEmpty();
    boolean fresh = takeTurn(context, kafka);
    try {
      reset(context, kafka, List.of(), fresh);
      if (hasSetup) store(context).put(setupKey(context, kafka), new ClassSetup(kafka));
    } finally {
      if (store(context).get(setupKey(context, kafka)) == null) kafka.endpoint.turn.release();
    }
  }

  @Override
  default void afterAll(ExtensionContext context) {
    ClassSetup setup = store(context).remove(setupKey(context, kbroker(context)), ClassSetup.class);
    if (setup != null) setup.end();
  }

  @Override
  default void beforeEach(ExtensionContext context) throws InterruptedException {
    Kbroker kafka = kbroker(context);
    if (store(context).get(kafka.endpoint.turn) != null) return; // another extension has the same broker
    boolean fresh = takeTurn(context, kafka);
    store(context).put(kafka.endpoint.turn, true);
    Kbroker timed = kafka.within(groupTimeout(context));
    List<String> pending = reset(context, timed, groups(context), fresh);
    store(context).put(Kbroker.class, kafka);
    store(context).put(kafka.endpoint, (Runnable) () -> timed.awaitGroups(pending));
    TestRun.of(context).begin(kafka);
  }

  /** All BeforeEach methods have run by now, so a service may also be started for each test. */
  @Override
  default void beforeTestExecution(ExtensionContext context) {
    Runnable awaitGroups = store(context).remove(kbroker(context).endpoint, Runnable.class);
    if (awaitGroups != null) awaitGroups.run();
  }

  /** No AfterEach method has run yet, so the service is still there. */
  @Override
  default void afterTestExecution(ExtensionContext context) {
    TestRun.of(context).finish();
  }

  @Override
  default void afterEach(ExtensionContext context) {
    Kbroker kafka = kbroker(context);
    if (store(context).remove(kafka.endpoint.turn) == null) return;
    try {
      context.getExecutionException().ifPresent(failure -> Report.addTo(failure, kafka));
    } finally {
      kafka.endpoint.turn.release();
    }
  }

  @Override
  default boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return parameter.getParameter().getType() == Kbroker.class;
  }

  @Override
  default Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
    return kbroker(context);
  }

  /** The broker that was last reset for a test. */
  static Optional<Kbroker> resetFor(ExtensionContext context) {
    return Optional.ofNullable(store(context).get(Kbroker.class, Kbroker.class));
  }

  /** A test's own context and the enclosing ones, nearest first. */
  static Stream<ExtensionContext> outwards(ExtensionContext context) {
    return Stream.iterate(context, Objects::nonNull, inner -> inner.getParent().orElse(null));
  }

  /** Acquires the broker's lock. Returns whether the broker has setup data that no test has used yet. */
  private static boolean takeTurn(ExtensionContext context, Kbroker kafka) throws InterruptedException {
    if (nearestSetup(context, kafka).map(ClassSetup::save).orElse(false)) return true;
    if (!kafka.endpoint.turn.tryAcquire(TURN_MINUTES, TimeUnit.MINUTES)) {
      throw new IllegalStateException("other tests have held the " + kafka + " for " + TURN_MINUTES + " minutes");
    }
    return false;
  }

  /** Resets the broker to the nearest class's setup, and returns the groups that are still to be awaited. */
  private static List<String> reset(ExtensionContext context, Kbroker kafka, List<String> groups, boolean fresh) {
    ExtensionContext sharing = outwards(context)
        .filter(c -> AnnotationSupport.isAnnotated(c.getElement(), KeepKafkaData.class))
        .reduce((inner, outer) -> outer)
        .orElse(null);
    if (sharing != null && sharing == kafka.endpoint.sharedBy) return groups;
    kafka.endpoint.sharedBy = sharing;
    String snapshot = nearestSetup(context, kafka).map(ClassSetup::snapshot).orElse(null);
    return kafka.reset(groups, snapshot, fresh && groups.isEmpty());
  }

  private static Optional<ClassSetup> nearestSetup(ExtensionContext context, Kbroker kafka) {
    return outwards(context).map(c -> store(c).get(setupKey(c, kafka), ClassSetup.class)).filter(Objects::nonNull)
        .findFirst();
  }

  /** The key includes the context's ID, since a store also finds the entries of its parents. */
  private static Object setupKey(ExtensionContext context, Kbroker kafka) {
    return List.of(ClassSetup.class, kafka.endpoint.turn, context.getUniqueId());
  }

  private static ExtensionContext.Store store(ExtensionContext context) {
    return context.getStore(ExtensionContext.Namespace.create(TestCycle.class));
  }

  private static Stream<KafkaGroups> annotations(ExtensionContext context) {
    return outwards(context).flatMap(c -> AnnotationSupport.findAnnotation(c.getElement(), KafkaGroups.class).stream());
  }

  private static List<String> groups(ExtensionContext context) {
    return annotations(context).flatMap(groups -> Arrays.stream(groups.value())).distinct().toList();
  }

  private static Duration groupTimeout(ExtensionContext context) {
    return Duration.ofSeconds(annotations(context).mapToInt(KafkaGroups::timeoutSeconds).max().orElse(0));
  }
}
