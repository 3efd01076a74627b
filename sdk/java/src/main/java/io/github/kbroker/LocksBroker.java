package io.github.kbroker;

import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import org.junit.jupiter.api.parallel.ResourceAccessMode;
import org.junit.jupiter.api.parallel.ResourceLock;

/**
 * The resource locks of {@link KbrokerTest}. If it had them itself, javac would warn in projects without JUnit.
 *
 * <p>Before 5.12, JUnit ignores the provider. The read lock then makes it acquire the locks of a class's methods
 * before the class takes its turn at the broker, which could otherwise deadlock.
 */
@Retention(RetentionPolicy.RUNTIME)
@ResourceLock(value = "io.github.kbroker", mode = ResourceAccessMode.READ, providers = BrokerLock.class)
@interface LocksBroker {}
