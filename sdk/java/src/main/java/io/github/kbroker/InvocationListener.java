package io.github.kbroker;

import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/** Internal: reports when an invocation of a parameterized class starts and ends. The launcher waits for it. */
public final class InvocationListener implements TestExecutionListener {
  public InvocationListener() {}

  @Override
  public void executionStarted(TestIdentifier node) {
    node.getParentId().ifPresent(parent -> ClassInvocations.started(parent, node.getUniqueId()));
  }

  @Override
  public void executionFinished(TestIdentifier node, TestExecutionResult result) {
    node.getParentId().ifPresent(parent -> ClassInvocations.finished(parent, node.getUniqueId()));
  }
}
