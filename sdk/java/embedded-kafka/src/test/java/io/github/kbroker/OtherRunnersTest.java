package io.github.kbroker;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.runner.RunWith;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.EmbeddedKafkaZKBroker;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.junit4.SpringRunner;
import org.springframework.test.context.testng.AbstractTestNGSpringContextTests;

/** JUnit 4's and TestNG's own runners load classes in another order than the JUnit Platform. Each gets a new JVM. */
class OtherRunnersTest {
  private static final String JUNIT_4 = "org.junit.runner.JUnitCore";
  private static final String SERVED = "kbroker serves @EmbeddedKafka";

  @Test
  void junit4RunsOnKbroker() throws Exception {
    String output = run(JUNIT_4, WithKafka.class.getName(), WithoutKafka.class.getName());
    assertContains(output, SERVED, "OK (2 tests)");
  }

  @Test
  void testNgRunsOnKbroker() throws Exception {
    String output = run("org.testng.TestNG", "-usedefaultlisteners", "false", "-testclass", WithTestNg.class.getName());
    assertContains(output, SERVED, "Total tests run: 1, Passes: 1");
  }

  @Test
  void aBrokerClassThatIsAlreadyLoadedBreaksNoTest() throws Exception {
    String output = run(JUNIT_4, LoadsABroker.class.getName(), WithoutKafka.class.getName());
    assertContains(output, "EmbeddedKafkaZKBroker was loaded before", "OK (2 tests)");
  }

  private static String run(String... mainAndArguments) throws Exception {
    List<String> command = new ArrayList<>(List.of(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
        "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", System.getProperty("java.class.path")));
    command.addAll(List.of(mainAndArguments));
    Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
    String output = new String(process.getInputStream().readAllBytes(), UTF_8);
    assertEquals(0, process.waitFor(), output);
    return output;
  }

  private static void assertContains(String output, String... parts) {
    for (String part : parts) assertTrue(output.contains(part), part + " is missing in\n" + output);
  }

  @Configuration(proxyBeanMethods = false)
  static class Application {}

  @RunWith(SpringRunner.class)
  @ContextConfiguration(classes = Application.class)
  @EmbeddedKafka(topics = "orders")
  public static class WithKafka {
    @Autowired
    EmbeddedKafkaBroker broker;

    @org.junit.Test
    public void createsATopic() {
      broker.addTopics("invoices");
    }
  }

  @RunWith(SpringRunner.class)
  @ContextConfiguration(classes = Application.class)
  public static class WithoutKafka {
    @Autowired
    Application application;

    @org.junit.Test
    public void hasAContext() {
      assertEquals(Application.class, application.getClass());
    }
  }

  /** JUnit 4 loads the types of all fields before it starts Spring. */
  public static class LoadsABroker extends WithoutKafka {
    EmbeddedKafkaZKBroker broker;
  }

  @ContextConfiguration(classes = Application.class)
  @EmbeddedKafka(topics = "orders")
  public static class WithTestNg extends AbstractTestNGSpringContextTests {
    @Autowired
    EmbeddedKafkaBroker broker;

    @org.testng.annotations.Test
    public void createsATopic() {
      broker.addTopics("invoices");
    }
  }
}
