package io.github.kbroker.spring;

import java.util.List;
import org.springframework.boot.autoconfigure.kafka.KafkaConnectionDetails;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.boot.testcontainers.service.connection.ContainerConnectionDetailsFactory;
import org.springframework.boot.testcontainers.service.connection.ContainerConnectionSource;

/** Creates the service connection for a KbrokerContainer in Spring Boot 3. Boot 3 and 4 use different packages. */
final class Boot3ConnectionDetailsFactory
    extends ContainerConnectionDetailsFactory<KbrokerContainer, KafkaConnectionDetails> {
  @Override
  protected KafkaConnectionDetails getContainerConnectionDetails(ContainerConnectionSource<KbrokerContainer> source) {
    return new Details(source);
  }

  private static final class Details extends ContainerConnectionDetails<KbrokerContainer>
      implements KafkaConnectionDetails {
    Details(ContainerConnectionSource<KbrokerContainer> source) {
      super(source);
    }

    @Override
    public List<String> getBootstrapServers() {
      return List.of(getContainer().getBootstrapServers().split(","));
    }

    @Override
    public SslBundle getSslBundle() {
      return super.getSslBundle();
    }
  }
}
