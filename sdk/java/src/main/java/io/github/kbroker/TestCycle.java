package io.github.kbroker;

import java.lang.reflect.Constructor;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.BeforeTestExecutionCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.HierarchyTraversalMode;

/** The callbacks around each class and test. Concurrent tests use a shared broker one at a time. */
interface TestCycle extends BeforeAllCallback, BeforeEachCallback, BeforeTestExecutionCallback, AfterEachCallback,
    AfterTestExecutionCallback, InvocationInterceptor, ParameterResolver {
  /** The broker of a test or class. */
  Kbroker kbroker(ExtensionContext context);

  @Override
  default <T> T interceptTestClassConstructor(Invocation<T> invocation,
      ReflectiveInvocationContext<Constructor<T>> constructor, ExtensionContext context) throws Throwable {
    beforeConstructor(context);
    return invocation.proceed();
  }

  /** Removes the data of earlier classes, before this class's setup runs and its Spring context starts. */
  @Override
  default void beforeAll(ExtensionContext context) {
    ClassRun run = runOf(context);
    run.begin();
    run.followInvocations();
    boolean hasSetupMethods = !AnnotationSupport.findAnnotatedMethods(context.getRequiredTestClass(), BeforeAll.class,
        HierarchyTraversalMode.TOP_DOWN).isEmpty();
    if (hasSetupMethods) return;
    if (hasOneInstance(context)) {
      run.endSetup();
    } else {
      run.skipSetup();
    }
  }

  /** A method can use a Spring context through its instance or its parameters. */
  @Override
  default void interceptBeforeAllMethod(Invocation<Void> invocation, ReflectiveInvocationContext<Method> method,
      ExtensionContext context) throws Throwable {
    ClassRun run = runOf(context);
    boolean hasOtherParameters = !method.getArguments().stream().allMatch(Kbroker.class::isInstance);
    if (hasOneInstance(context) || hasOtherParameters) run.restartListeners();
    run.awaitListeners();
    invocation.proceed();
  }

  @Override
  default void beforeEach(ExtensionContext context) {
    Kbroker kafka = kbroker(context);
    Turns turns = kafka.endpoint.turns;
    if (store(context).get(turns) != null) return; // another extension has the same broker
    ClassRun run = runOf(context);
    boolean fresh = run.takeTurn();
    store(context).put(turns, true);
    Kbroker timed = kafka.within(groupTimeout(context));
    List<String> pending = run.beforeTest(timed, groups(context), fresh);
    store(context).put(Kbroker.class, kafka);
    store(context).put(kafka.endpoint, (Runnable) () -> timed.awaitGroups(pending));
    TestRun.of(context).begin(kafka);
  }

  /** With DirtiesContext, Spring may have replaced the context since beforeEach. */
  @Override
  default void interceptBeforeEachMethod(Invocation<Void> invocation, ReflectiveInvocationContext<Method> method,
      ExtensionContext context) throws Throwable {
    runOf(context).awaitListeners();
    invocation.proceed();
  }

  /** All BeforeEach methods have run by now, so a service may also be started for each test. */
  @Override
  default void beforeTestExecution(ExtensionContext context) {
    runOf(context).awaitListeners();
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
    if (store(context).remove(kafka.endpoint.turns) == null) return;
    try {
      context.getExecutionException().ifPresent(failure -> {
        Report.addTo(failure, kafka);
        runOf(context).explainStopped().ifPresent(line -> Report.addTo(failure, line));
      });
    } finally {
      kafka.endpoint.turns.release();
    }
  }

  /** JUnit asks this before any extension resolves a parameter, which can start a Spring context. */
  @Override
  default boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    if (parameter.getDeclaringExecutable() instanceof Constructor) beforeConstructor(context);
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

  /** A single instance for all tests is created before beforeAll, and is part of the setup. */
  private void beforeConstructor(ExtensionContext context) {
    if (context.getTestMethod().isEmpty() && hasOneInstance(context)) runOf(context).begin();
  }

  private static boolean hasOneInstance(ExtensionContext context) {
    return context.getTestInstanceLifecycle().orElse(null) == TestInstance.Lifecycle.PER_CLASS;
  }

  private ClassRun runOf(ExtensionContext context) {
    return ClassRun.of(context, kbroker(context));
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
