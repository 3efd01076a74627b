package io.github.kbroker;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.TestTemplate;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Replaces {@code @Test}, and runs the test once under each scenario, with the scenario in its name. The class needs
 * {@link KbrokerTest} or a {@link KbrokerExtension}.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
@TestTemplate
@ExtendWith(ScenarioRuns.class)
public @interface KafkaScenarios {
  /** By default all except {@link Scenario#REJECTED_BATCH}, after which a correct service may stop. */
  Scenario[] value() default {Scenario.REDELIVERY, Scenario.REBALANCE, Scenario.OFFSET_GAPS, Scenario.LATE_PARTITION};

  /** Narrows the scenarios to this consumer group. */
  String group() default "";

  /** Narrows the scenarios to this topic. */
  String topic() default "";
}
