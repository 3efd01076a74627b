package io.github.kbroker;

import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static java.nio.file.StandardCopyOption.REPLACE_EXISTING;
import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.WRITE;

import java.io.BufferedInputStream;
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
import org.tukaani.xz.XZInputStream;

/**
 * Finds the kbroker binary. A binary can't run from a jar, so each release is unpacked once, into the user's cache.
 * Unpacking it for each run would cost time, and Windows couldn't delete the file after a run that was killed.
 */
final class Binary {
  private static final String OS = System.getProperty("os.name").toLowerCase(Locale.ROOT);
  private static final String FILE = OS.startsWith("windows") ? "kbroker.exe" : "kbroker";
  /** A release's binaries have this suffix. With only a jar's own compression they would exceed Maven Central's quota. */
  private static final String XZ = ".xz";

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
      for (String name : new String[] {FILE + XZ, FILE}) {
        URL packed = Binary.class.getResource("/kbroker-bin/" + directory + "/" + name);
        if (packed != null) return unpack(packed, cache()).toString();
      }
    }
    return FILE; // in PATH
  }

  static Path unpack(URL packed, Path cache) throws IOException {
    Path directory = cache.resolve("kbroker").resolve("junit-" + Long.toHexString(checksum(packed)));
    Path program = directory.resolve(FILE);
    if (Files.isExecutable(program)) return program;
    Files.createDirectories(directory);
    // Several JVMs may get here at the same time. A partial file from a killed JVM is replaced.
    try (FileChannel turn = FileChannel.open(directory.resolve("lock"), CREATE, WRITE);
        FileLock held = turn.lock();
        InputStream in = packed.openStream()) {
      if (Files.isExecutable(program)) return program;
      Path part = directory.resolve("part");
      Files.copy(packed.getPath().endsWith(XZ) ? Xz.decompress(in) : in, part, REPLACE_EXISTING);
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

  /** A class of its own, so that the library is loaded only when a binary is unpacked. */
  private static final class Xz {
    static InputStream decompress(InputStream in) throws IOException {
      return new XZInputStream(new BufferedInputStream(in));
    }
  }
}
