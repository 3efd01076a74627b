package io.github.kbroker;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.ByteArrayInputStream;
import java.net.Proxy;
import java.net.URI;
import java.nio.file.Files;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import javax.net.ssl.HttpsURLConnection;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.apache.kafka.clients.admin.Admin;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.Test;

/** Each class is reset to its own setup. */
@KbrokerTest(topics = "log")
class ClassSetupTest {
  @BeforeAll
  static void setUp(Kbroker kafka) {
    kafka.produce("log", "outer");
  }

  static void expect(Kbroker kafka, String... values) {
    assertEquals(List.of(values), kafka.records("log", 0).stream().map(KafkaRecord::text).toList());
    kafka.produce("log", "test");
  }

  @RepeatedTest(2)
  void aTestHasTheSetupOfItsClass(Kbroker kafka) {
    expect(kafka, "outer");
  }

  @Test
  void aSchemaIdKeepsItsMeaning(Kbroker kafka) {
    int first = kafka.registerSchema("s", "\"string\"");
    kafka.clean();
    assertNotEquals(first, kafka.registerSchema("s", "\"long\""));
  }

  @Test
  void aClusterHasTheSecurityOfItsBroker() throws Exception {
    try (Kbroker kafka = Kbroker.start(KbrokerOptions.of().withSecurity("SASL_SSL").withKafkaVersion("3.6"));
        Kbroker cluster = kafka.cluster(3);
        Admin admin = Admin.create(cluster.clientConfig())) {
      assertEquals(3, admin.describeCluster().nodes().get().size());
      assertEquals(cluster.security().ca(), Files.readString(cluster.security().caFile()));
      for (Kbroker each : List.of(kafka, cluster)) assertEquals(200, registryStatus(each.registryConfig()));
    }
    assertThrows(IllegalStateException.class, () -> Kbroker.start(KbrokerOptions.of().withKafkaVersion("1.0")));
  }

  /** Lists the subjects over HTTPS, with nothing but the serializers' properties. */
  private static int registryStatus(Map<String, Object> config) throws Exception {
    byte[] ca = config.get("schema.registry.ssl.truststore.certificates").toString().getBytes(UTF_8);
    KeyStore store = KeyStore.getInstance("PKCS12");
    store.load(null, null);
    store.setCertificateEntry("ca",
        CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(ca)));
    TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
    trust.init(store);
    SSLContext tls = SSLContext.getInstance("TLS");
    tls.init(null, trust.getTrustManagers(), null);
    URI uri = URI.create(config.get("schema.registry.url") + "/subjects");
    HttpsURLConnection https = (HttpsURLConnection) uri.toURL().openConnection(Proxy.NO_PROXY);
    https.setSSLSocketFactory(tls.getSocketFactory());
    https.setRequestProperty("Authorization",
        "Basic " + Base64.getEncoder().encodeToString(uri.getUserInfo().getBytes(UTF_8)));
    return https.getResponseCode();
  }

  @Nested
  class WithMoreSetup {
    @BeforeAll
    static void setUp(Kbroker kafka) {
      kafka.produce("log", "inner");
    }

    @RepeatedTest(2)
    void aTestHasBoth(Kbroker kafka) {
      expect(kafka, "outer", "inner");
    }
  }

  @Nested
  @KeepKafkaData
  class WithoutResets {
    @RepeatedTest(3)
    void aTestHasWhatEarlierOnesHaveLeft(Kbroker kafka, RepetitionInfo test) {
      expect(kafka, List.of("outer", "test", "test").subList(0, test.getCurrentRepetition()).toArray(String[]::new));
    }
  }
}
