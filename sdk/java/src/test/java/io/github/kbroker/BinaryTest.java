package io.github.kbroker;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Random;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.tukaani.xz.ARM64Options;
import org.tukaani.xz.FilterOptions;
import org.tukaani.xz.LZMA2Options;
import org.tukaani.xz.X86Options;
import org.tukaani.xz.XZOutputStream;

class BinaryTest {
  private final byte[] program = new byte[10_000];
  @TempDir Path directory;

  BinaryTest() {
    new Random(1).nextBytes(program);
  }

  private byte[] compressed(FilterOptions architecture) throws IOException {
    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    try (OutputStream out = new XZOutputStream(bytes, new FilterOptions[] {architecture, new LZMA2Options(0)})) {
      out.write(program);
    }
    return bytes.toByteArray();
  }

  private Path unpack(String name, byte[] content) throws IOException {
    URL packed = Files.write(directory.resolve(name), content).toUri().toURL();
    return Binary.unpack(packed, directory.resolve("cache"));
  }

  @Test
  void plainAndCompressedBinariesAreUnpacked() throws IOException {
    for (Path unpacked : new Path[] {unpack("kbroker", program), unpack("kbroker.xz", compressed(new X86Options())),
        unpack("kbroker.xz", compressed(new ARM64Options()))}) {
      assertArrayEquals(program, Files.readAllBytes(unpacked));
      assertTrue(Files.isExecutable(unpacked));
    }
  }

  @Test
  void aTruncatedBinaryIsNeverCached() throws IOException {
    byte[] truncated = Arrays.copyOf(compressed(new X86Options()), program.length / 2);
    assertThrows(IOException.class, () -> unpack("kbroker.xz", truncated));
    assertThrows(IOException.class, () -> unpack("kbroker.xz", truncated));
  }
}
