package io.github.kbroker;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;

/** The running applications of a broker. Only those of the class that has the turn may consume. */
final class Applications {
  /** How long listeners get to join their groups and to look up their positions. */
  private static final Duration JOIN_TIMEOUT = Duration.ofSeconds(10);
  /** How much of that time they get to read the records that are already there. */
  private static final Duration READ_TIMEOUT = Duration.ofSeconds(2);

  private final List<Application> running = new ArrayList<>();
  /** Those whose consumers have started, and haven't been awaited. */
  private final List<Application> started = new ArrayList<>();
  /** Those whose consumers another runner has restarted. They aren't long-lived, so they must stop for a reset. */
  private final List<Application> borrowed = new ArrayList<>();
  /** The class of each {@link ClassRun} that hasn't ended. Another runner may use the same class later. */
  private final List<Class<?>> inJupiter = new CopyOnWriteArrayList<>();

  synchronized void add(Application application) {
    running.add(application);
    started.add(application);
  }

  /** Returns once no other thread is stopping or starting the application's consumers. */
  synchronized void remove(Application application) {
    running.remove(application);
    started.remove(application);
    borrowed.remove(application);
  }

  void enterJupiter(Class<?> test) {
    inJupiter.add(test);
  }

  void leaveJupiter(Class<?> test) {
    inJupiter.remove(test);
  }

  /**
   * Starts and awaits the stopped consumers of a class that has no {@link ClassRun} to do so, as under Cucumber or
   * JUnit 4. They don't become long-lived: no reset has come first, so a leaked consumer would become long-lived too.
   */
  void restartForOtherRunner(Class<?> test, Kbroker kafka) {
    if (inJupiter.contains(test)) return;
    List<Application.Listener> listeners = borrow(test);
    if (listeners.isEmpty()) return;
    stopRivals(test);
    await(listeners, kafka);
  }

  /** Starts the stopped consumers of a class's applications, and returns their listeners. */
  private synchronized List<Application.Listener> borrow(Class<?> test) {
    List<Application> restarted = restartEach(serving(test));
    borrowed.addAll(restarted);
    return listenersOf(restarted);
  }

  /** Stops the consumers that another runner has restarted, and returns their applications. */
  synchronized List<Application> stopBorrowed() {
    List<Application> all = List.copyOf(borrowed);
    all.forEach(this::stop);
    return all;
  }

  /** Starts and awaits the consumers of {@link #stopBorrowed} after a reset. */
  void resume(List<Application> applications, Kbroker kafka) {
    if (start(applications)) awaitStarted(kafka);
  }

  /** Stops the applications that share a group with a class's own. The others may be in use by concurrent tests. */
  private synchronized void stopRivals(Class<?> test) {
    List<Application> own = serving(test);
    List<String> groups = own.stream().flatMap(Applications::groupsOf).toList();
    for (Application application : running) {
      if (!own.contains(application) && groupsOf(application).anyMatch(groups::contains)) stop(application);
    }
  }

  /** {@code classes} has a test class and those that enclose it, nearest first. */
  synchronized void stopOthers(List<Class<?>> classes) {
    List<Application> own = of(classes);
    for (Application application : running) {
      if (!own.contains(application)) stop(application);
    }
  }

  /** Starts the stopped consumers of a class's applications, and reports whether there were any. */
  synchronized boolean restart(List<Class<?>> classes) {
    return start(of(classes));
  }

  private synchronized boolean start(List<Application> applications) {
    return started.addAll(restartEach(applications));
  }

  /** Returns the applications that had stopped consumers. */
  private static List<Application> restartEach(List<Application> applications) {
    List<Application> restarted = new ArrayList<>();
    for (Application application : applications) {
      if (application.restartConsumers()) restarted.add(application);
    }
    return restarted;
  }

  /**
   * Waits until the listeners that have just started would get a new record. Returns whether there were any, and they
   * have also read the old records.
   */
  boolean awaitStarted(Kbroker kafka) {
    List<Application.Listener> listeners = takeStarted();
    if (listeners.isEmpty()) return false;
    boolean caughtUp = await(listeners, kafka);
    kafka.endpoint.markConsumersLongLived();
    return caughtUp;
  }

  private static boolean await(List<Application.Listener> listeners, Kbroker kafka) {
    GroupWait wait = new GroupWait(kafka, listeners, JOIN_TIMEOUT);
    for (String reason : wait.forPositions()) {
      System.out.println("kbroker: the tests continue after " + JOIN_TIMEOUT.toSeconds() + " s, although " + reason
          + ". To wait longer, use @KafkaGroups");
    }
    // Otherwise, the results of records from the application's startup could arrive after the next reset.
    return wait.forRecords(READ_TIMEOUT);
  }

  /** A line for a failure report, if the application of an enclosing class doesn't consume. */
  synchronized Optional<String> explainStopped(List<Class<?>> classes) {
    List<Application> own = of(classes);
    return classes.stream().filter(test -> !own.containsAll(serving(test))).findFirst()
        .map(enclosing -> "The listeners of " + enclosing.getName() + " are stopped, because "
            + classes.get(0).getName() + " has another Spring context. Inject the beans into that class.");
  }

  private void stop(Application application) {
    application.stopConsumers();
    started.remove(application);
    borrowed.remove(application);
  }

  private static Stream<String> groupsOf(Application application) {
    return application.listeners().stream().map(Application.Listener::group);
  }

  private static List<Application.Listener> listenersOf(List<Application> applications) {
    return applications.stream().distinct().flatMap(each -> each.listeners().stream()).toList();
  }

  private synchronized List<Application.Listener> takeStarted() {
    List<Application.Listener> all = listenersOf(started);
    started.clear();
    return all;
  }

  /** The applications of the nearest class that has any. A context hierarchy has several. */
  private List<Application> of(List<Class<?>> classes) {
    return classes.stream().map(this::serving).filter(found -> !found.isEmpty()).findFirst().orElse(List.of());
  }

  private List<Application> serving(Class<?> test) {
    return running.stream().filter(application -> application.serves(test)).toList();
  }
}
