package io.github.kbroker.spring;

import org.springframework.test.context.TestContext;
import org.springframework.test.context.TestExecutionListener;

/** Tells a cached context that a test is about to use it, under any runner. It has no order, so it comes last. */
final class KbrokerTestExecutionListener implements TestExecutionListener {
  /** TestNG's BeforeClass methods can use the context before any test method. */
  @Override
  public void prepareTestInstance(TestContext test) {
    beforeTestMethod(test);
  }

  @Override
  public void beforeTestMethod(TestContext test) {
    if (test.hasApplicationContext()) CachedContext.beforeUse(test.getApplicationContext(), test.getTestClass());
  }
}
