package io.github.kbroker;

import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.BeforeTestExecutionCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Internal: the callbacks around each test of a class with EmbeddedKafka. They reset nothing. They apply to all running
 * brokers, since those of other cached contexts are idle.
 */
public interface EmbeddedTestCycle extends BeforeEachCallback, BeforeTestExecutionCallback, AfterTestExecutionCallback {
  @Override
  default void beforeEach(ExtensionContext context) {
    EmbeddedBroker.running().forEach(TestRun.of(context)::begin);
  }

  /** With DirtiesContext, Spring may have replaced the broker since beforeEach. */
  @Override
  default void beforeTestExecution(ExtensionContext context) {
    beforeEach(context);
  }

  @Override
  default void afterTestExecution(ExtensionContext context) {
    context.getExecutionException().ifPresent(failure ->
        EmbeddedBroker.running().forEach(kafka -> Report.addTo(failure, kafka)));
    TestRun.of(context).finish();
  }
}
