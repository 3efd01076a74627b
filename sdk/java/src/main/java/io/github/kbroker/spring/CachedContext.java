package io.github.kbroker.spring;

import io.github.kbroker.Application;
import io.github.kbroker.Kbroker;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.Lifecycle;
import org.springframework.context.SmartLifecycle;
import org.springframework.test.context.BootstrapUtils;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.util.ClassUtils;

/** A test context that is connected to a broker. */
final class CachedContext extends Application {
  private static final boolean HAS_SPRING_KAFKA = ClassUtils.isPresent(
      "org.springframework.kafka.listener.MessageListenerContainer", CachedContext.class.getClassLoader());

  private static final String BEAN = "kbrokerCachedContext";

  /** The cache keys of each test class's contexts. */
  private static final Map<Class<?>, List<MergedContextConfiguration>> KEYS = new ConcurrentHashMap<>();

  private final ConfigurableApplicationContext context;
  private final MergedContextConfiguration key;
  private final List<Lifecycle> stopped = new ArrayList<>();
  /** Whether Spring has stopped the context. Spring 7 does so while another one is in use, and restarts it later. */
  private volatile boolean paused;

  private CachedContext(Kbroker kafka, ConfigurableApplicationContext context, MergedContextConfiguration key) {
    super(kafka);
    this.context = context;
    this.key = key;
  }

  /** Called before the context creates its beans. */
  static void connect(Kbroker kafka, ConfigurableApplicationContext context, MergedContextConfiguration key) {
    CachedContext cached = new CachedContext(kafka, context, key);
    cached.starting();
    context.addBeanFactoryPostProcessor(beans -> {
      beans.registerSingleton(BEAN, cached);
      beans.registerSingleton("kbrokerBeforeListeners",
          new Hook(Integer.MIN_VALUE, cached::restarting, () -> cached.paused = true));
      beans.registerSingleton("kbrokerAfterListeners", new Hook(Integer.MAX_VALUE, cached::started, cached::stopping));
    });
  }

  /** Does nothing unless the context is connected to a broker. */
  static void beforeUse(ApplicationContext context, Class<?> test) {
    if (context.containsBean(BEAN)) context.getBean(BEAN, CachedContext.class).using(test);
  }

  private void restarting() {
    if (paused) starting();
  }

  @Override
  protected boolean serves(Class<?> test) {
    if (test == key.getTestClass()) return true;
    try {
      return KEYS.computeIfAbsent(test, CachedContext::keysOf).contains(key);
    } catch (LinkageError e) {
      return true; // Spring 5 doesn't reveal the keys, so no context is stopped
    }
  }

  private static List<MergedContextConfiguration> keysOf(Class<?> test) {
    try {
      MergedContextConfiguration key = BootstrapUtils.resolveTestContextBootstrapper(test)
          .buildMergedContextConfiguration();
      return Stream.iterate(key, Objects::nonNull, MergedContextConfiguration::getParent).toList();
    } catch (RuntimeException e) {
      return List.of(); // the class has no context, or Spring will report the same error
    }
  }

  @Override
  protected void stopConsumers() {
    List<Lifecycle> running = consumers().stream().map(Consumers.Entry::control).filter(Lifecycle::isRunning).toList();
    stopped.addAll(running);
    // Each consumer waits for its last fetch, so they stop side by side.
    CompletableFuture.allOf(running.stream()
        .map(consumer -> CompletableFuture.runAsync(consumer::stop, task -> new Thread(task, "kbroker-stop").start()))
        .toArray(CompletableFuture<?>[]::new)).join();
  }

  @Override
  protected boolean restartConsumers() {
    if (stopped.isEmpty()) return false;
    // If Spring has restarted the context, it has started most of them, and replaced those of Cloud Stream.
    List<Lifecycle> remaining = consumers().stream().map(Consumers.Entry::control)
        .filter(consumer -> stopped.contains(consumer) && !consumer.isRunning()).toList();
    remaining.forEach(Lifecycle::start);
    stopped.clear();
    return !remaining.isEmpty();
  }

  @Override
  protected List<Listener> listeners() {
    return consumers().stream().flatMap(consumer -> consumer.listener().get().stream()).toList();
  }

  /** If a context fails at the end of its start, Spring destroys its beans without stopping them. */
  private List<Consumers.Entry> consumers() {
    return HAS_SPRING_KAFKA && context.isActive() ? Consumers.of(context) : List.of();
  }

  /** Runs code at one phase of the context's start and stop. */
  private static final class Hook implements SmartLifecycle {
    private final int phase;
    private final Runnable onStart;
    private final Runnable onStop;
    private volatile boolean running;

    Hook(int phase, Runnable onStart, Runnable onStop) {
      this.phase = phase;
      this.onStart = onStart;
      this.onStop = onStop;
    }

    @Override
    public int getPhase() {
      return phase;
    }

    @Override
    public void start() {
      onStart.run();
      running = true;
    }

    @Override
    public void stop() {
      running = false;
      onStop.run();
    }

    @Override
    public boolean isRunning() {
      return running;
    }
  }
}
