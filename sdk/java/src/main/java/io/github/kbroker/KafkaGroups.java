package io.github.kbroker;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/** A test starts once these groups have their members. Annotations on a method and its classes are combined. */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD})
public @interface KafkaGroups {
  /** The IDs of the groups. */
  String[] value();

  /** How long to wait for them; the longest of a test's annotations applies. */
  int timeoutSeconds() default 30;
}
