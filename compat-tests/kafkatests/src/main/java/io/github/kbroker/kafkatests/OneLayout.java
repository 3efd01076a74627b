package io.github.kbroker.kafkatests;

import java.util.List;
import org.apache.kafka.common.test.junit.ClusterTestExtensions;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Kafka invokes most tests twice: with dedicated controllers, and with brokers that are controllers too.
 * {@link Cluster} has one layout, so this extension skips the second invocation.
 */
public final class OneLayout implements ExecutionCondition {
  private static final String COMBINED = "Type=Raft-Combined";
  private static final String ISOLATED = "Type=Raft-Isolated";

  @Override
  public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
    // The display name of an invocation is like "testPoll [2] Type=Raft-Combined, MetadataVersion=4.3-IV0,...".
    int start = context.getDisplayName().indexOf(COMBINED);
    if (start < 0) return ConditionEvaluationResult.enabled("");
    String tags = context.getDisplayName().substring(start + COMBINED.length());

    List<String> invocations = new ClusterTestExtensions()
        .provideTestTemplateInvocationContexts(context.getParent().orElseThrow())
        .map(invocation -> invocation.getDisplayName(0))
        .toList();
    if (count(invocations, ISOLATED + tags) < count(invocations, COMBINED + tags)) {
      return ConditionEvaluationResult.enabled("this cluster is declared only with combined controllers");
    }
    return ConditionEvaluationResult.disabled("the same cluster is tested with dedicated controllers");
  }

  private static long count(List<String> names, String suffix) {
    return names.stream().filter(name -> name.endsWith(suffix)).count();
  }
}
