package io.github.kbroker.kafkatests;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Stream;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;
import org.apache.kafka.common.test.api.ClusterTemplate;
import org.apache.kafka.common.test.api.ClusterTest;
import org.apache.kafka.common.test.api.ClusterTests;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Finds the tests in Kafka's jars that get their cluster from KafkaClusterTestKit. */
final class Catalog {
  private static final String TEST_JARS = "*-test.jar";
  /** A class file has this text if it uses ClusterTest, ClusterTests, ClusterTestDefaults or ClusterTemplate. */
  private static final String ANNOTATION_PREFIX = "Lorg/apache/kafka/common/test/api/ClusterTe";

  private Catalog() {}

  /** Returns the tests by name. As in Kafka's own build, JUnit omits those that Kafka has marked as flaky. */
  static Map<String, KafkaTest> find(Path libraries) throws IOException {
    LauncherDiscoveryRequestBuilder request = LauncherDiscoveryRequestBuilder.request();
    try (DirectoryStream<Path> jars = Files.newDirectoryStream(libraries, TEST_JARS)) {
      for (Path jar : jars) {
        annotatedClasses(jar).forEach(name -> request.selectors(DiscoverySelectors.selectClass(name)));
      }
    }
    TestPlan plan = LauncherFactory.create().discover(request.build());

    Map<String, KafkaTest> tests = new TreeMap<>();
    for (TestIdentifier engine : plan.getRoots()) {
      for (TestIdentifier node : plan.getDescendants(engine)) {
        if (!(node.getSource().orElse(null) instanceof MethodSource method) || !startsCluster(method)) continue;
        String name = method.getClassName().replaceFirst(".*\\.", "") + "#" + method.getMethodName();
        if (tests.put(name, new KafkaTest(name, node.getUniqueId())) != null) {
          throw new IllegalStateException("two tests are named " + name);
        }
      }
    }
    return tests;
  }

  /** Reads the class files as bytes, because many of the jars' other classes can't be loaded without further jars. */
  private static List<String> annotatedClasses(Path jar) throws IOException {
    List<String> names = new ArrayList<>();
    try (ZipFile archive = new ZipFile(jar.toFile())) {
      for (ZipEntry entry : Collections.list(archive.entries())) {
        if (!entry.getName().endsWith(".class")) continue;
        String content = new String(archive.getInputStream(entry).readAllBytes(), StandardCharsets.ISO_8859_1);
        if (content.contains(ANNOTATION_PREFIX)) {
          names.add(entry.getName().replaceFirst("\\.class$", "").replace('/', '.'));
        }
      }
    }
    return names;
  }

  private static boolean startsCluster(MethodSource method) {
    return Stream.of(ClusterTest.class, ClusterTests.class, ClusterTemplate.class)
        .anyMatch(method.getJavaMethod()::isAnnotationPresent);
  }
}
