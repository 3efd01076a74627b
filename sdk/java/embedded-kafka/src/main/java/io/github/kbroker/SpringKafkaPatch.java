package io.github.kbroker;

import java.io.IOException;
import java.io.InputStream;
import java.lang.invoke.MethodHandles;
import java.util.List;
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

  private static boolean applied;

  private SpringKafkaPatch() {}

  /** The JUnit Platform creates its listeners before it inspects any test class. */
  public static final class AtLaunch implements TestExecutionListener {
    public AtLaunch() {
      apply();
    }
  }

  /** For runners without the JUnit Platform, such as JUnit 4 and TestNG. */
  static final class AtContext implements ContextCustomizerFactory {
    @Override
    public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
      apply();
      return null;
    }
  }

  private static synchronized void apply() {
    if (applied || !exists(PACKAGE + "EmbeddedKafkaBroker")) return;
    // EmbeddedKafkaBroker is a class in Spring Kafka 3.0, and an interface since. 4.0 has dropped ZooKeeper.
    List<String> brokers = exists(PACKAGE + "EmbeddedKafkaKraftBroker")
        ? List.of("EmbeddedKafkaKraftBroker", "EmbeddedKafkaZKBroker")
        : List.of("EmbeddedKafkaBroker");
    for (String name : brokers) {
      if (exists(PACKAGE + name)) define(name, "KbrokerNeighbor", SpringKafkaRewriter::broker);
    }
    if (exists("org.junit.jupiter.api.extension.Extension")) {
      define("condition.EmbeddedKafkaCondition", "condition.LogLevels", SpringKafkaRewriter::extension);
    }
    applied = true;
  }

  private static void define(String name, String neighbor, UnaryOperator<byte[]> rewrite) {
    try (InputStream original = LOADER.getResourceAsStream(fileOf(PACKAGE + name))) {
      MethodHandles.privateLookupIn(Class.forName(PACKAGE + neighbor, false, LOADER), MethodHandles.lookup())
          .defineClass(rewrite.apply(original.readAllBytes()));
    } catch (IOException | ReflectiveOperationException | LinkageError e) {
      throw new IllegalStateException("kbroker-embedded-kafka failed to replace " + PACKAGE + name + ": " + e
          + ". Run the tests on the JUnit Platform (for JUnit 4, add junit-vintage-engine), with spring-kafka-test "
          + "on the classpath. To use Kafka instead, remove the dependency kbroker-embedded-kafka", e);
    }
  }

  private static boolean exists(String className) {
    return LOADER.getResource(fileOf(className)) != null;
  }

  private static String fileOf(String className) {
    return className.replace('.', '/') + ".class";
  }
}
