package io.github.kbroker;

import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Store.CloseableResource;
import org.junit.platform.commons.support.AnnotationSupport;

/**
 * One test class's use of a broker. The class holds the turn from its reset until its setup is saved, so that no other
 * class changes the setup. Each test then takes the turn for itself.
 *
 * <p>It ends when JUnit closes the class's store, since no AfterAll callback follows a constructor that has failed.
 */
final class ClassRun implements CloseableResource, AutoCloseable {
  private final Kbroker kafka;
  private final Turns turns;
  private final Class<?> test;
  /** The run on this broker of the enclosing class or of an invocation's class, or null. */
  private final ClassRun outer;
  /** The outermost class with {@link KeepKafkaData} among this one and those that enclose it, or null. */
  private final ExtensionContext sharing;
  private final ClassInvocations invocations;

  private boolean begun;
  /** Whether it holds the turn for its setup. */
  private boolean settingUp;
  /** The snapshot that has the setup, or null. */
  private volatile String snapshot;

  private ClassRun(String id, Kbroker kafka, Class<?> test, ClassRun outer, ExtensionContext sharing) {
    this.kafka = kafka;
    this.test = test;
    this.outer = outer;
    this.sharing = sharing;
    turns = kafka.endpoint.turns;
    invocations = new ClassInvocations(id, this);
    turns.applications.enterJupiter(test);
  }

  /** The run of a class, or of a test's class. */
  static ClassRun of(ExtensionContext context, Kbroker kafka) {
    ExtensionContext own = TestCycle.outwards(context).filter(c -> c.getTestMethod().isEmpty()).findFirst()
        .orElseThrow();
    ClassRun outer = own.getParent().filter(parent -> parent.getTestClass().isPresent())
        .map(parent -> of(parent, kafka)).orElse(null);
    Optional<ClassRun> invocation = outer == null ? Optional.empty() : outer.invocations.runOf(own.getUniqueId());
    if (invocation.isPresent()) return invocation.get();

    // The key includes the context's ID, since a store also finds the entries of its parents.
    return store(own).getOrComputeIfAbsent(List.of(kafka.endpoint.turns, own.getUniqueId()),
        key -> new ClassRun(own.getUniqueId(), kafka, own.getRequiredTestClass(), outer, sharingOf(own)),
        ClassRun.class);
  }

  /** Returns a run for an invocation of this class, which the caller must close. */
  ClassRun newInvocation(String id) {
    return new ClassRun(id, kafka, test, this, sharing);
  }

  /** Takes the turn and removes the data of earlier classes, once. What follows is the class's setup. */
  synchronized void begin() {
    if (begun) return;
    begun = true;
    boolean fresh = takeTurn();
    settingUp = true;
    reset(kafka, List.of(), fresh);
  }

  /** Gives each invocation of a parameterized class its own setup. */
  void followInvocations() {
    invocations.open(test);
  }

  /** Gives up the turn of a class that has no setup to save. */
  synchronized void skipSetup() {
    if (settingUp) turns.release();
    settingUp = false;
  }

  /** Saves the setup now, instead of at the first test. */
  synchronized void endSetup() {
    if (save()) turns.release();
  }

  /**
   * Takes the turn, from the setup if that hasn't ended yet. Returns whether the broker has setup data that no test has
   * used.
   */
  boolean takeTurn() {
    for (ClassRun run = this; run != null; run = run.outer) {
      if (run.save()) return true;
    }
    turns.take(test);
    return false;
  }

  /** Prepares the broker for a test that has the turn, and returns the groups that are still to be awaited. */
  List<String> beforeTest(Kbroker timed, List<String> groups, boolean fresh) {
    List<String> pending = reset(timed, groups, fresh);
    if (restartListeners()) {
      awaitListeners();
      if (sharing == null) kafka.clearRequests();
    }
    turns.markUsed();
    return pending;
  }

  /**
   * Starts the listeners that another class has stopped, and reports whether there were any. It is called where a new
   * context would start, because the setup may create their topics.
   */
  boolean restartListeners() {
    return turns.applications.restart(classes());
  }

  /**
   * Stops the listeners of other classes, and waits for those of this class that have just started. Returns whether
   * there were any, and they have read all records. The caller holds the turn.
   */
  boolean awaitListeners() {
    turns.applications.stopOthers(classes());
    return turns.applications.awaitStarted(kafka);
  }

  Optional<String> explainStopped() {
    return turns.applications.explainStopped(classes());
  }

  @Override
  public synchronized void close() {
    invocations.close();
    turns.applications.leaveJupiter(test);
    turns.leave(snapshot, outer == null ? null : outer.baseline());
    skipSetup();
    String own = snapshot;
    snapshot = null;
    if (own != null) kafka.endpoint.deleteSnapshot(own);
  }

  /** Resets the broker to the class's setup, and returns the groups that are still to be awaited. */
  private List<String> reset(Kbroker timed, List<String> groups, boolean fresh) {
    boolean isKept = turns.hasDataOf(sharing == null ? null : sharing.getRequiredTestClass(), test);
    awaitListeners(); // first, so that the reset keeps them in their groups
    if (isKept) return groups;
    List<String> pending = timed.reset(groups, baseline(), fresh && groups.isEmpty());
    turns.returnedTo(baseline());
    if (sharing != null) keepData();
    return pending;
  }

  /** Saves the setup once. Returns whether the turn has passed to the caller. */
  private synchronized boolean save() {
    if (!settingUp) return false;
    // The setup includes the work of new listeners only if they catch up. Their results without their commits would
    // give each test those results twice.
    if (snapshot == null) snapshot = kafka.endpoint.takeSnapshot();
    restartListeners();
    if (awaitListeners()) kafka.endpoint.replaceSnapshot(snapshot);
    turns.returnedTo(snapshot);
    settingUp = false;
    return true;
  }

  private void keepData() {
    turns.keepFor(sharing.getRequiredTestClass());
    store(sharing).put(List.of(KeepKafkaData.class, turns), new KeptData(turns));
  }

  private String baseline() {
    return snapshot != null || outer == null ? snapshot : outer.baseline();
  }

  /** This class and those that enclose it, nearest first. */
  private List<Class<?>> classes() {
    return Stream.iterate(this, Objects::nonNull, run -> run.outer).<Class<?>>map(run -> run.test).toList();
  }

  private static ExtensionContext sharingOf(ExtensionContext context) {
    return TestCycle.outwards(context)
        .filter(c -> AnnotationSupport.isAnnotated(c.getElement(), KeepKafkaData.class))
        .reduce((inner, enclosing) -> enclosing)
        .orElse(null);
  }

  private static ExtensionContext.Store store(ExtensionContext context) {
    return context.getStore(ExtensionContext.Namespace.create(ClassRun.class));
  }

  /** Lasts as long as a class with {@link KeepKafkaData}. */
  private record KeptData(Turns turns) implements CloseableResource, AutoCloseable {
    @Override
    public void close() {
      turns.keepFor(null);
    }
  }
}
