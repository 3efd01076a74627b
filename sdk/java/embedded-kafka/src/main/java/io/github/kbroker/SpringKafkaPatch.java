package io.github.kbroker;

import java.io.IOException;
import java.io.InputStream;
import java.lang.invoke.MethodHandles;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.UnaryOperator;
import org.junit.platform.launcher.TestExecutionListener;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;

/**
 * Defines rewritten versions of spring-kafka-test's broker classes before anything loads the originals. Spring has no
 * extension point for another broker, and a class of the same name in this jar would depend on the classpath's order.
 */
public final class SpringKafkaPatch {
  private static final String PACKAGE = "org.springframework.kafka.test.";
  private static final ClassLoader LOADER = SpringKafkaPatch.class.getClassLoader();

  /** The classes that have been dealt with. A class can be defined only once. */
  private static final Set<String> HANDLED = new HashSet<>();

  private SpringKafkaPatch() {}

  /** The JUnit Platform creates its listeners before it inspects any test class. */
  public static final class AtLaunch implements TestExecutionListener {
    public AtLaunch() {
      replaceBrokers();
      if (exists("org.junit.jupiter.api.extension.Extension")) {
        replace("condition.EmbeddedKafkaCondition", "condition.LogLevels", SpringKafkaRewriter::extension);
      }
    }
  }

  /**
   * For runners without the JUnit Platform, such as JUnit 4 and TestNG. They don't use Jupiter's extension, and have
   * already loaded it by reading a class's annotations.
   */
  static final class AtContext implements ContextCustomizerFactory {
    @Override
    public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
      replaceBrokers();
      return null;
    }
  }

  private static void replaceBrokers() {
    // EmbeddedKafkaBroker is a class in Spring Kafka 3.0, and an interface since. 4.0 has dropped ZooKeeper.
    List<String> brokers = exists(PACKAGE + "EmbeddedKafkaKraftBroker")
        ? List.of("EmbeddedKafkaKraftBroker", "EmbeddedKafkaZKBroker")
        : List.of("EmbeddedKafkaBroker");
    for (String name : brokers) replace(name, "KbrokerNeighbor", SpringKafkaRewriter::broker);
  }

  private static synchronized void replace(String name, String neighbor, UnaryOperator<byte[]> rewrite) {
    if (HANDLED.contains(name) || !exists(PACKAGE + name)) return;

    try (InputStream original = LOADER.getResourceAsStream(fileOf(PACKAGE + name))) {
      MethodHandles.privateLookupIn(Class.forName(PACKAGE + neighbor, false, LOADER), MethodHandles.lookup())
          .defineClass(rewrite.apply(original.readAllBytes()));
    } catch (IOException | ReflectiveOperationException | LinkageError e) {
      // Any other problem is reported with a subclass of LinkageError.
      boolean isAlreadyLoaded = e.getClass() == LinkageError.class;
      if (!isAlreadyLoaded) {
        throw new IllegalStateException("kbroker-embedded-kafka failed to replace " + PACKAGE + name + ": " + e
            + ". Put spring-kafka-test on the classpath. To use Kafka instead, remove the dependency "
            + "kbroker-embedded-kafka", e);
      }
      // Spring's own class still works, and the test at hand may have nothing to do with Kafka.
      System.err.println("kbroker: " + PACKAGE + name + " was loaded before kbroker could replace it, so tests that "
          + "use it run on Apache Kafka. Run them on the JUnit Platform, with junit-vintage-engine or testng-engine");
    }
    HANDLED.add(name);
  }

  private static boolean exists(String className) {
    return LOADER.getResource(fileOf(className)) != null;
  }

  private static String fileOf(String className) {
    return className.replace('.', '/') + ".class";
  }
}
