package io.github.kbroker.spring;

import io.github.kbroker.Kbroker;
import io.github.kbroker.KbrokerExtension;
import io.github.kbroker.KbrokerOptions;
import io.github.kbroker.KbrokerTest;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;
import org.springframework.util.ReflectionUtils;

/** Connects the context of a class that has KbrokerTest, or a static KbrokerExtension, to its broker. */
final class KbrokerContextCustomizerFactory implements ContextCustomizerFactory {
  @Override
  public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
    KbrokerTest annotation = TestContextAnnotationUtils.findMergedAnnotation(test, KbrokerTest.class);
    Kbroker kafka = annotation == null ? extensionOf(test) : Kbroker.shared(KbrokerOptions.of(annotation));
    return kafka == null ? null : new Customizer(kafka, propertiesOf(kafka));
  }

  private static Kbroker extensionOf(Class<?> test) {
    List<Kbroker> found = new ArrayList<>();
    ReflectionUtils.doWithFields(test, field -> {
      ReflectionUtils.makeAccessible(field);
      found.add((Kbroker) field.get(null));
    }, field -> Modifier.isStatic(field.getModifiers()) && field.getType() == KbrokerExtension.class);
    if (!found.isEmpty()) return found.get(0);
    return TestContextAnnotationUtils.searchEnclosingClass(test) ? extensionOf(test.getEnclosingClass()) : null;
  }

  private static Map<String, Object> propertiesOf(Kbroker kafka) {
    Map<String, Object> all = new HashMap<>();
    all.put("spring.kafka.bootstrap-servers", kafka.bootstrap());
    kafka.registryConfig().forEach((name, value) -> all.put("spring.kafka.properties." + name, value));
    kafka.security().clientProperties().forEach((name, value) -> all.put("spring.kafka.properties." + name, value));
    return all;
  }

  /**
   * Makes the properties for each kind of client refer to the common ones. They beat those, so the application's values
   * would send some of its clients to its real cluster.
   */
  private static Map<String, Object> clientProperties() {
    String bootstrap = "${spring.kafka.bootstrap-servers}";
    Map<String, Object> all = new HashMap<>();
    all.put("spring.kafka.properties.bootstrap.servers", bootstrap);
    all.put("spring.kafka.admin.properties.bootstrap.servers", bootstrap);
    all.put("spring.cloud.stream.kafka.binder.brokers", bootstrap);
    all.put("spring.cloud.stream.kafka.streams.binder.brokers", bootstrap);
    for (String client : List.of("spring.kafka.producer", "spring.kafka.consumer", "spring.kafka.streams")) {
      all.put(client + ".bootstrap-servers", bootstrap);
      all.put(client + ".properties.bootstrap.servers", "${" + client + ".bootstrap-servers}");
      all.put(client + ".properties.schema.registry.url", "${spring.kafka.properties.schema.registry.url}");
    }
    return all;
  }

  /** The partition count and the configs of each topic. */
  private static Map<String, List<Object>> topicsOf(Kbroker kafka) {
    Map<String, List<Object>> all = new HashMap<>();
    for (Object element : (List<?>) kafka.call("GET", "/topics", null)) {
      Map<?, ?> topic = (Map<?, ?>) element;
      int partitions = ((List<?>) topic.get("partitions")).size();
      all.put((String) topic.get("name"), Arrays.asList(partitions, topic.get("config")));
    }
    return all;
  }

  /** Classes with equal properties share a context. */
  private record Customizer(Kbroker kafka, Map<String, Object> properties) implements ContextCustomizer {
    @Override
    public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration merged) {
      MutablePropertySources sources = context.getEnvironment().getPropertySources();
      sources.addFirst(new MapPropertySource("kbroker", properties));
      // This is below the properties that the test class sets, and above the application's files.
      MapPropertySource ofClients = new MapPropertySource("kbroker clients", clientProperties());
      if (sources.contains(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME)) {
        sources.addBefore(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME, ofClients);
      } else {
        sources.addAfter("kbroker", ofClients);
      }

      CachedContext.connect(kafka, context, merged);

      // The context declares its topics once, and is then cached across resets and classes.
      Map<String, List<Object>> before = topicsOf(kafka);
      context.addApplicationListener(event -> {
        if (event instanceof ContextRefreshedEvent) {
          topicsOf(kafka).forEach((name, topic) -> {
            if (!topic.equals(before.get(name))) kafka.keepTopics(name);
          });
        }
      });
    }

    @Override
    public boolean equals(Object other) {
      return other instanceof Customizer customizer && properties.equals(customizer.properties);
    }

    @Override
    public int hashCode() {
      return properties.hashCode();
    }
  }
}
