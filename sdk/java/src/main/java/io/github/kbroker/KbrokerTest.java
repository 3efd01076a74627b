package io.github.kbroker;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Resets a broker before each test of the class, to what its BeforeAll methods have set up. Constructors and methods
 * get it as a parameter of type {@link Kbroker}, and a Spring context as {@code spring.kafka.bootstrap-servers}.
 * Classes with the same options share one broker, and JUnit 5.12 and later run them one at a time.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
@ExtendWith(AnnotationExtension.class)
@LocksBroker
public @interface KbrokerTest {
  /** Topics that each test starts with, such as {@code "orders"} or {@code "orders:3"}. */
  String[] topics() default {};

  /** A file that declares topics, records, schemas and ACLs, relative to the working directory. */
  String setup() default "";

  /** Flags for kbroker, such as {@code "--set=num.partitions=3"}. */
  String[] flags() default {};

  /** SSL, SASL_PLAINTEXT or SASL_SSL, with a generated certificate and user. See {@link Kbroker#clientConfig}. */
  String security() default "";

  /** The Kafka release to behave as, such as {@code "3.6"}. */
  String kafkaVersion() default "";

  /** Makes the partitions that a reset empties continue at their old end offsets, for readers without a group. */
  boolean keepOffsets() default false;
}
