package org.springframework.kafka.test;

/** Defining a class needs a loaded class of the same package, and in Spring Kafka 3.0 this package has no other. */
final class KbrokerNeighbor {
  private KbrokerNeighbor() {}
}
