package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;

import io.cucumber.core.cli.Main;
import io.cucumber.java.en.Then;
import io.cucumber.java.en.When;
import io.cucumber.spring.CucumberContextConfiguration;
import io.github.kbroker.Kbroker;
import io.github.kbroker.KbrokerOptions;
import io.github.kbroker.KbrokerTest;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.annotation.KafkaListener;

/** Cucumber and Jupiter share a cached context, whose listener starts at the end of its topic. */
public class CucumberTest {
  /** Members join well after they have started, as they do on a busy machine. */
  static final String SLOW_JOIN = "--set=group.initial.rebalance.delay.ms=300";

  @EnableAutoConfiguration
  static class Billing {
    final BlockingQueue<String> orders = new LinkedBlockingQueue<>();

    @KafkaListener(id = "billing", topics = "orders")
    void read(String order) {
      orders.add(order);
    }
  }

  /** Both runners use this class. */
  @CucumberContextConfiguration
  @SpringBootTest(classes = Billing.class)
  @KbrokerTest(topics = "orders", flags = SLOW_JOIN)
  public static class Steps {
    @Autowired
    Billing billing;

    @When("the order {string} is placed")
    public void place(String order) {
      Kbroker.shared(KbrokerOptions.of("orders").withFlags(SLOW_JOIN)).produce("orders", order);
    }

    @Then("billing has got {string}")
    public void expect(String order) throws InterruptedException {
      assertEquals(order, billing.orders.poll(30, TimeUnit.SECONDS));
    }

    @Test
    void inJupiter() throws InterruptedException {
      place("own");
      expect("own");
    }
  }

  @KbrokerTest(topics = "orders", flags = SLOW_JOIN)
  static class WithoutSpring {
    @Test
    void hasNoListeners(Kbroker kafka) {
      assertEquals(List.of(), kafka.call("GET", "/groups", null));
    }
  }

  static void runJupiter(Class<?> test) {
    SummaryGeneratingListener listener = new SummaryGeneratingListener();
    LauncherFactory.create()
        .execute(LauncherDiscoveryRequestBuilder.request().selectors(selectClass(test)).build(), listener);
    for (var failure : listener.getSummary().getFailures()) throw new AssertionError(failure.getException());
    assertEquals(1, listener.getSummary().getTestsSucceededCount());
  }

  static void runCucumber() {
    assertEquals(0, Main.run("--glue", "shop", "classpath:orders.feature"), "Cucumber's exit code");
  }

  @Test
  void cucumberGetsTheListenersThatAnotherClassHasStopped() {
    for (int round = 0; round < 2; round++) {
      runJupiter(Steps.class);
      runJupiter(WithoutSpring.class);
      runCucumber();
    }
    runCucumber(); // now they are running
  }
}
