package io.github.kbroker.spring;

import static org.springframework.test.util.ReflectionTestUtils.getField;
import static org.springframework.test.util.ReflectionTestUtils.invokeMethod;

import io.github.kbroker.Application.Listener;
import java.util.Arrays;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Properties;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.Lifecycle;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.listener.ConcurrentMessageListenerContainer;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.MessageListenerContainer;
import org.springframework.util.ClassUtils;

/**
 * Finds the listener containers and Kafka Streams of a context. It needs spring-kafka, and knows the optional libraries
 * only by name.
 */
final class Consumers {
  private static final String STREAMS = "org.springframework.kafka.config.StreamsBuilderFactoryBean";
  private static final String ADAPTER =
      "org.springframework.integration.kafka.inbound.KafkaMessageDrivenChannelAdapter";
  private static final String BINDING_SERVICE = "org.springframework.cloud.stream.binding.BindingService";
  private static final String BINDING = "org.springframework.cloud.stream.binder.DefaultBinding";

  /** {@code control} stops and starts a consumer. It has a listener while it is running, and uses a group. */
  record Entry(Lifecycle control, Supplier<Optional<Listener>> listener) {}

  /** By container or Streams factory, because several paths can lead to the same one. */
  private final Map<Object, Entry> found = new LinkedHashMap<>();

  private Consumers() {}

  static List<Entry> of(ConfigurableApplicationContext context) {
    Consumers consumers = new Consumers();
    inputBindings(context).forEach(binding -> consumers.add(getField(binding, "lifecycle"), (Lifecycle) binding));
    existingBeans(context, Lifecycle.class).forEach(bean -> consumers.add(bean, bean));
    return List.copyOf(consumers.found.values());
  }

  /**
   * Kafka Streams is controlled through its {@code owner}, so that Cloud Stream's interactive queries get the new
   * instance. A container isn't, because an anonymous binding can't be restarted.
   */
  private void add(Object bean, Lifecycle owner) {
    if (bean instanceof MessageListenerContainer container) {
      found.putIfAbsent(container, new Entry(container, () -> listenerOf(container)));
    } else if (bean instanceof KafkaListenerEndpointRegistry registry) {
      registry.getListenerContainers().forEach(container -> add(container, owner));
    } else if (isA(ADAPTER, bean)) {
      add(getField(bean, "messageListenerContainer"), owner);
    } else if (isA(STREAMS, bean)) {
      found.putIfAbsent(bean, new Entry(owner, () -> listenerOfStreams(bean)));
    }
  }

  private static Stream<?> inputBindings(ConfigurableApplicationContext context) {
    if (!ClassUtils.isPresent(BINDING_SERVICE, context.getClassLoader())) return Stream.empty();
    Class<?> type = ClassUtils.resolveClassName(BINDING_SERVICE, context.getClassLoader());
    return existingBeans(context, type)
        .flatMap(service -> ((Map<?, ?>) getField(service, "consumerBindings")).values().stream())
        .flatMap(bindings -> ((List<?>) bindings).stream())
        .filter(binding -> isA(BINDING, binding));
  }

  /** Creates no lazy bean, which may need something that the test doesn't provide. */
  private static <T> Stream<T> existingBeans(ConfigurableApplicationContext context, Class<T> type) {
    return Arrays.stream(context.getBeanNamesForType(type, false, false))
        .filter(name -> context.getBeanFactory().containsSingleton(BeanFactoryUtils.transformedBeanName(name)))
        .map(context::getBean).filter(type::isInstance).map(type::cast);
  }

  private static Optional<Listener> listenerOf(MessageListenerContainer container) {
    if (!container.isRunning()) return Optional.empty();
    ContainerProperties properties = container.getContainerProperties();
    if (properties.getTopicPartitions() != null || container.getGroupId() == null) return Optional.empty();
    int members = container instanceof ConcurrentMessageListenerContainer<?, ?> many ? many.getConcurrency() : 1;
    List<String> topics = properties.getTopics() == null ? List.of() : List.of(properties.getTopics());
    return Optional.of(new Listener(container.getGroupId(), members, topics));
  }

  /** A topology with only global tables has no stream threads, and no group. */
  private static Optional<Listener> listenerOfStreams(Object factory) {
    Object streams = invokeMethod(factory, "getKafkaStreams");
    if (streams == null) return Optional.empty();
    Collection<?> threads = invokeMethod(streams, "metadataForLocalThreads");
    if (threads.isEmpty()) return Optional.empty();
    Properties config = invokeMethod(factory, "getStreamsConfiguration");
    return Optional.of(new Listener(config.getProperty("application.id"), threads.size(), List.of()));
  }

  private static boolean isA(String className, Object bean) {
    return bean != null && Stream.<Class<?>>iterate(bean.getClass(), Objects::nonNull, Class::getSuperclass)
        .anyMatch(type -> type.getName().equals(className));
  }
}
