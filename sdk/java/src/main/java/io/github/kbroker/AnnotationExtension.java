package io.github.kbroker;

import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.platform.commons.support.AnnotationSupport;

/** The extension behind {@link KbrokerTest}. */
final class AnnotationExtension implements TestCycle {
  @Override
  public Kbroker kbroker(ExtensionContext context) {
    KbrokerTest nearest = TestCycle.outwards(context)
        .flatMap(c -> AnnotationSupport.findAnnotation(c.getTestClass(), KbrokerTest.class).stream())
        .findFirst()
        .orElseThrow();
    return Kbroker.shared(KbrokerOptions.of(nearest));
  }
}
