package io.github.kbroker;

import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static java.nio.file.StandardCopyOption.REPLACE_EXISTING;
import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.WRITE;

import java.io.IOException;
import java.io.InputStream;
import java.net.JarURLConnection;
import java.net.URL;
import java.nio.channels.FileChannel;
import java.nio.channels.FileLock;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Locale;
import java.util.zip.CRC32;
import java.util.zip.CheckedInputStream;

/**
 * Finds the kbroker binary. A binary can't run from a jar, so each release is unpacked once, into the user's cache.
 * Unpacking it for each run would cost time, and Windows couldn't delete the file after a run that was killed.
 */
final class Binary {
  private static final String OS = System.getProperty("os.name").toLowerCase(Locale.ROOT);
  private static final String FILE = OS.startsWith("windows") ? "kbroker.exe" : "kbroker";

  private Binary() {}

  /** The operating system and architecture in Go's naming, which is the classifier of the kbroker-binary jar. */
  static String platform() {
    String system = OS.startsWith("windows") ? "windows" : OS.startsWith("mac") ? "darwin" : OS;
    return system + "-" + System.getProperty("os.arch").replace("x86_64", "amd64").replace("aarch64", "arm64");
  }

  static synchronized String find() throws IOException {
    String named = Kbroker.setting("KBROKER_BIN");
    if (named != null) return named;
    for (String directory : new String[] {platform(), "local"}) {
      URL packed = Binary.class.getResource("/kbroker-bin/" + directory + "/" + FILE);
      if (packed != null) return unpack(packed).toString();
    }
    return FILE; // in PATH
  }

  private static Path unpack(URL packed) throws IOException {
    Path directory = cache().resolve("kbroker").resolve("junit-" + Long.toHexString(checksum(packed)));
    Path program = directory.resolve(FILE);
    if (Files.isExecutable(program)) return program;
    Files.createDirectories(directory);
    // Several JVMs may get here at the same time. A partial file from a killed JVM is replaced.
    try (FileChannel turn = FileChannel.open(directory.resolve("lock"), CREATE, WRITE);
        FileLock held = turn.lock();
        InputStream in = packed.openStream()) {
      if (Files.isExecutable(program)) return program;
      Path part = directory.resolve("part");
      Files.copy(in, part, REPLACE_EXISTING);
      if (!part.toFile().setExecutable(true)) throw new IOException(part + " can't be made executable");
      return Files.move(part, program, ATOMIC_MOVE);
    }
  }

  private static long checksum(URL packed) throws IOException {
    if (packed.openConnection() instanceof JarURLConnection jar) return jar.getJarEntry().getCrc();
    try (CheckedInputStream in = new CheckedInputStream(packed.openStream(), new CRC32())) {
      in.skip(Long.MAX_VALUE);
      return in.getChecksum().getValue();
    }
  }

  /** If the user has no home directory, as in some containers, the build's working directory is used. */
  private static Path cache() {
    String named = System.getenv(OS.startsWith("windows") ? "LOCALAPPDATA" : "XDG_CACHE_HOME");
    if (named != null && !named.isEmpty()) return Path.of(named);
    Path home = Path.of(System.getProperty("user.home"));
    return Files.isWritable(home) ? home.resolve(".cache") : Path.of(".cache").toAbsolutePath();
  }
}
