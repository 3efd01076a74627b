package io.github.kbroker;

import java.util.Arrays;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import org.junit.jupiter.api.extension.TestTemplateInvocationContextProvider;
import org.junit.platform.commons.support.AnnotationSupport;

/** The extension behind {@link KafkaScenarios}. */
final class ScenarioRuns implements TestTemplateInvocationContextProvider {
  @Override
  public boolean supportsTestTemplate(ExtensionContext context) {
    return AnnotationSupport.isAnnotated(context.getTestMethod(), KafkaScenarios.class);
  }

  @Override
  public Stream<TestTemplateInvocationContext> provideTestTemplateInvocationContexts(ExtensionContext context) {
    KafkaScenarios given = AnnotationSupport.findAnnotation(context.getTestMethod(), KafkaScenarios.class).orElseThrow();
    return Arrays.stream(given.value()).map(scenario -> new Run(context.getDisplayName(), scenario, given));
  }

  /** One run of a test. The class's extension resets the broker before it, and finishes the scenario. */
  private record Run(String test, Scenario scenario, KafkaScenarios given)
      implements TestTemplateInvocationContext, BeforeEachCallback {
    @Override
    public String getDisplayName(int index) {
      return test + " [" + scenario + "]";
    }

    @Override
    public List<Extension> getAdditionalExtensions() {
      return List.of(this);
    }

    @Override
    public void beforeEach(ExtensionContext context) {
      Kbroker kafka = TestCycle.resetFor(context).orElseThrow(() ->
          new ExtensionConfigurationException("@KafkaScenarios needs @KbrokerTest or a KbrokerExtension"));
      kafka.startScenario(scenario, given.group(), given.topic());
      TestRun.of(context).watch(kafka);
    }
  }
}
