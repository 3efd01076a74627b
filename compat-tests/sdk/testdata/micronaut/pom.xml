<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.micronaut.platform</groupId><artifactId>micronaut-parent</artifactId><version>4.10.8</version>
  </parent>
  <artifactId>shop</artifactId>
  <properties>
    <jdk.version>17</jdk.version>
    <release.version>17</release.version>
    <argLine>-XX:TieredStopAtLevel=1 -XX:+UseSerialGC</argLine>
  </properties>

  <dependencies>
    <dependency><groupId>io.micronaut.kafka</groupId><artifactId>micronaut-kafka</artifactId></dependency>
    <dependency><groupId>io.micronaut</groupId><artifactId>micronaut-jackson-databind</artifactId></dependency>
    <dependency>
      <groupId>io.micronaut.test</groupId><artifactId>micronaut-test-junit5</artifactId><scope>test</scope>
    </dependency>
    <dependency><groupId>org.junit.jupiter</groupId><artifactId>junit-jupiter</artifactId><scope>test</scope></dependency>
    <dependency>
      <groupId>io.github.kbroker</groupId><artifactId>kbroker-junit</artifactId><version>${kbroker.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>
</project>
