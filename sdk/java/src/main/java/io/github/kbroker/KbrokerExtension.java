package io.github.kbroker;

import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * A broker that is reset before each test, in a static field with {@code @RegisterExtension}. A Spring context gets
 * it as {@code spring.kafka.bootstrap-servers}. Extensions with the same options share one broker.
 */
public final class KbrokerExtension extends Kbroker implements TestCycle {
  /** Each test starts with these topics, such as {@code "orders"} or {@code "orders:3"}. */
  public KbrokerExtension(String... topics) {
    this(KbrokerOptions.of(topics));
  }

  /** As above, with all options. */
  public KbrokerExtension(KbrokerOptions options) {
    super(Endpoint.shared(options));
  }

  @Override
  public Kbroker kbroker(ExtensionContext context) {
    return this;
  }
}
