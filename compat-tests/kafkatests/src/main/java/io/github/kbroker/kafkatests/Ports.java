package io.github.kbroker.kafkatests;

import java.io.IOException;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Hands out free ports. A broker that a test restarts needs its ports again, so they are below the range from which the
 * kernel picks the ports of outgoing connections. They also avoid 4242 and 8686, where a test expects no broker.
 */
final class Ports {
  private static final int FIRST = 5000;
  private static final int COUNT = 3500;

  /** The random start keeps two runs on one machine apart. */
  private static int offset = ThreadLocalRandom.current().nextInt(COUNT);

  private Ports() {}

  static synchronized int next() {
    for (int tried = 0; tried < COUNT; tried++) {
      offset = (offset + 1) % COUNT;
      if (isFree(FIRST + offset)) return FIRST + offset;
    }
    throw new IllegalStateException("all ports from " + FIRST + " to " + (FIRST + COUNT - 1) + " are in use");
  }

  private static boolean isFree(int port) {
    InetAddress loopback = InetAddress.getLoopbackAddress();
    try (ServerSocket tcp = new ServerSocket(port, 1, loopback);
        DatagramSocket udp = new DatagramSocket(port, loopback)) {
      return true;
    } catch (IOException e) {
      return false;
    }
  }
}
