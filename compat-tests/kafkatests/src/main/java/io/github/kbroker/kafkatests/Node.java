package io.github.kbroker.kafkatests;

import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;

/** A kbroker process, which a test may stop and start again. */
final class Node {
  static final Path PROGRAM = Path.of(System.getenv("KBROKER_BIN"));

  private static final int STOP_TIMEOUT_SECONDS = 60;
  private static final int HTTP_TIMEOUT_MILLIS = 5000;

  final int id;
  final int clientPort = Ports.next();
  /** The node's Kafka properties. {@link Cluster} fills them in before the first start. */
  final Map<String, String> properties = new TreeMap<>();

  private final int httpPort = Ports.next();
  /** The production profile has Kafka's defaults. Like Kafka, the node doesn't wait for fsync. */
  private final List<String> flags =
      new ArrayList<>(List.of("--profile=production", "--durability=os", "--http=127.0.0.1:" + httpPort));
  private final Attempt attempt = Attempt.current();
  private final Path log;
  /** Null while the node is stopped. */
  private volatile Process process;

  Node(int id) {
    this.id = id;
    this.log = attempt.logs.resolve("node-" + id + ".log");
  }

  void addFlags(String... more) {
    flags.addAll(List.of(more));
  }

  boolean isStarted() {
    return process != null;
  }

  /** Starts the process, unless it is started already. It doesn't wait until the node is ready. */
  synchronized void launch() throws IOException {
    if (isStarted()) return;
    List<String> command = new ArrayList<>(List.of(PROGRAM.toString()));
    command.addAll(flags);
    properties.forEach((name, value) -> command.add("--override=" + name + "=" + value));
    Files.writeString(log, String.join(" ", command) + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);

    ProcessBuilder builder = new ProcessBuilder(command)
        .redirectErrorStream(true)
        .redirectOutput(ProcessBuilder.Redirect.appendTo(log.toFile()));
    builder.environment().keySet().removeIf(name -> name.startsWith("KBROKER_") || name.startsWith("KAFKA_"));
    process = builder.start();
  }

  void awaitReady() throws IOException, InterruptedException {
    Process started = process;
    Cluster.await("node " + id + " is ready", () -> !started.isAlive() || isReady());
    if (started.isAlive()) return;

    process = null;
    List<String> lines = Files.readAllLines(log);
    throw new IllegalStateException("node " + id + " failed to start: " + lines.get(lines.size() - 1));
  }

  /** Performs a controlled shutdown. */
  synchronized void stop() throws InterruptedException {
    if (!isStarted()) return;
    reportCrash();
    process.destroy();
    if (!process.waitFor(STOP_TIMEOUT_SECONDS, TimeUnit.SECONDS)) {
      throw new IllegalStateException("node " + id + " hasn't stopped after " + STOP_TIMEOUT_SECONDS + " s");
    }
    process = null;
  }

  synchronized void kill() {
    if (!isStarted()) return;
    reportCrash();
    process.destroyForcibly().onExit().join();
    process = null;
  }

  /** Fails the test if the process has exited by itself, even if no client has noticed. */
  private void reportCrash() {
    if (process.isAlive()) return;
    attempt.fail(new AssertionError("node " + id + " has exited with code " + process.exitValue()));
  }

  private boolean isReady() {
    try {
      URI ready = URI.create("http://127.0.0.1:" + httpPort + "/ready");
      HttpURLConnection connection = (HttpURLConnection) ready.toURL().openConnection(Proxy.NO_PROXY);
      connection.setReadTimeout(HTTP_TIMEOUT_MILLIS);
      try {
        return connection.getResponseCode() == HttpURLConnection.HTTP_OK;
      } finally {
        connection.disconnect();
      }
    } catch (IOException e) {
      return false; // the port isn't open yet
    }
  }
}
