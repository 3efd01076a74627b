package io.github.kbroker;

import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.parallel.ResourceLocksProvider;
import org.junit.platform.commons.support.AnnotationSupport;

/** The resource lock of a {@link KbrokerTest}'s broker. JUnit asks for it before the run, so it starts no broker. */
final class BrokerLock implements ResourceLocksProvider {
  @Override
  public Set<Lock> provideForClass(Class<?> test) {
    return AnnotationSupport.findAnnotation(test, KbrokerTest.class)
        .map(annotation -> Set.of(new Lock("kbroker: " + Endpoint.identityOf(KbrokerOptions.of(annotation)))))
        .orElse(Set.of());
  }

  @Override
  public Set<Lock> provideForNestedClass(List<Class<?>> enclosing, Class<?> test) {
    return provideForClass(test);
  }
}
