package io.github.kbroker;

import java.lang.annotation.Annotation;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.HierarchyTraversalMode;

/**
 * Gives each invocation of a parameterized class a {@link ClassRun} of its own, which begins before the invocation's
 * setup methods. An extension with JUnit 5.13's callback for that wouldn't load on 5.12, so the launcher's events take
 * its place: see {@link InvocationListener}.
 */
final class ClassInvocations {
  private static final String TEMPLATE = "org.junit.jupiter.api.ClassTemplate";
  private static final String SETUP = "org.junit.jupiter.params.BeforeParameterizedClassInvocation";

  /** Those of the running classes, by the class's unique ID. A class has one for each of its brokers. */
  private static final Map<String, List<ClassInvocations>> OF_CLASS = new ConcurrentHashMap<>();

  private final String classId;
  private final ClassRun ofClass;
  /** By the invocation's unique ID. */
  private final Map<String, ClassRun> running = new ConcurrentHashMap<>();
  /** Why a running invocation couldn't begin. The launcher would only log a listener's exception. */
  private final Map<String, Throwable> failures = new ConcurrentHashMap<>();

  ClassInvocations(String classId, ClassRun ofClass) {
    this.classId = classId;
    this.ofClass = ofClass;
  }

  /** Starts to follow the class's invocations, if they have setup methods. */
  void open(Class<?> test) {
    boolean isTemplate = annotation(TEMPLATE, test).filter(type -> AnnotationSupport.isAnnotated(test, type))
        .isPresent();
    if (!isTemplate || !hasSetupMethods(test)) return;
    List<ClassInvocations> all = OF_CLASS.computeIfAbsent(classId, id -> new CopyOnWriteArrayList<>());
    if (!all.contains(this)) all.add(this); // two extensions may have the same broker
  }

  void close() {
    OF_CLASS.remove(classId);
  }

  /** The run of a child of the class, if that is an invocation with its own setup. */
  Optional<ClassRun> runOf(String id) {
    Throwable failure = failures.get(id);
    if (failure != null) throw new IllegalStateException("the reset for this invocation failed: " + failure, failure);
    return Optional.ofNullable(running.get(id));
  }

  static void started(String parentId, String id) {
    for (ClassInvocations each : OF_CLASS.getOrDefault(parentId, List.of())) {
      ClassRun run = each.ofClass.newInvocation(id);
      each.running.put(id, run);
      try {
        run.begin();
      } catch (RuntimeException | AssertionError e) {
        each.failures.put(id, e);
      }
    }
  }

  static void finished(String parentId, String id) {
    for (ClassInvocations each : OF_CLASS.getOrDefault(parentId, List.of())) {
      each.failures.remove(id);
      ClassRun run = each.running.remove(id);
      if (run != null) run.close();
    }
  }

  private static boolean hasSetupMethods(Class<?> test) {
    return annotation(SETUP, test)
        .filter(type -> !AnnotationSupport.findAnnotatedMethods(test, type, HierarchyTraversalMode.TOP_DOWN).isEmpty())
        .isPresent();
  }

  /** It is empty before JUnit 5.13. */
  private static Optional<Class<? extends Annotation>> annotation(String name, Class<?> test) {
    try {
      return Optional.of(Class.forName(name, false, test.getClassLoader()).asSubclass(Annotation.class));
    } catch (ClassNotFoundException e) {
      return Optional.empty();
    }
  }
}
