package io.github.kbroker;

import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestPlan;

/** Internal: ends a run with a line that says how many scenarios took effect. */
public final class RunSummary implements TestExecutionListener {
  public RunSummary() {}

  @Override
  public void testPlanExecutionFinished(TestPlan plan) {
    Tally.printSummary();
  }
}
