package io.github.kbroker;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;

/** kbroker as a child process. It exits when its standard input closes, as it does if this JVM dies. */
final class Program {
  private static final int STOP_SECONDS = 10;

  final String bootstrap;
  final String url;
  /** JSON; null for PLAINTEXT. */
  final Object security;
  /** The topics that the broker doesn't create again by itself after a reset, as JSON. */
  final List<Map<?, ?>> topics;
  private final Process process;

  Program(List<String> flags) {
    List<String> command = new ArrayList<>();
    String line;
    try {
      command.addAll(List.of(Binary.find(), "for-tests"));
      command.addAll(flags);
      process = new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start();
      try (BufferedReader out = process.inputReader(UTF_8)) {
        line = out.readLine();
      }
    } catch (IOException e) {
      throw new UncheckedIOException("failed to run kbroker: " + e + ". Depend on io.github.kbroker:kbroker-binary "
          + "with the classifier " + Binary.platform() + ", or set KBROKER_BIN", e);
    }
    Map<?, ?> greeting = line != null && line.startsWith("{")
        ? Json.map(Json.read(line))
        : Map.of("error", "it printed no addresses, so it may not be kbroker or may be too old");
    if (greeting.containsKey("error")) {
      stop();
      throw new IllegalStateException(command.get(0) + " failed to start: " + greeting.get("error"));
    }
    bootstrap = (String) greeting.get("bootstrap");
    url = (String) greeting.get("url");
    security = greeting.get("security");
    topics = Json.maps(greeting.get("topics"));
  }

  void stop() {
    try {
      process.getOutputStream().close();
      if (!process.waitFor(STOP_SECONDS, TimeUnit.SECONDS)) process.destroyForcibly();
    } catch (IOException e) {
      process.destroyForcibly();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt(); // it exits anyway
    }
  }
}
