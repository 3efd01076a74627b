<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.github.kbroker</groupId>
  <artifactId>kbroker-embedded-kafka</artifactId>
  <version>0.0.0-dev</version> <!-- sdk/build.sh sets the release version -->

  <name>kbroker for Spring's EmbeddedKafka</name>
  <description>Runs unchanged EmbeddedKafka tests on kbroker</description>
  <url>https://github.com/kbroker/kbroker</url>
  <licenses><license><name>Apache-2.0</name><url>https://www.apache.org/licenses/LICENSE-2.0.txt</url></license></licenses>
  <developers><developer><name>The kbroker project</name></developer></developers>
  <scm>
    <connection>scm:git:https://github.com/kbroker/kbroker.git</connection>
    <developerConnection>scm:git:ssh://git@github.com/kbroker/kbroker.git</developerConnection>
    <url>https://github.com/kbroker/kbroker</url>
  </scm>

  <dependencies>
    <dependency>
      <groupId>io.github.kbroker</groupId><artifactId>kbroker-junit</artifactId><version>${project.version}</version>
    </dependency>

    <!-- The rest is for building. A release omits it. -->
    <dependency>
      <groupId>org.junit.jupiter</groupId><artifactId>junit-jupiter</artifactId><version>5.12.2</version>
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>org.junit.platform</groupId><artifactId>junit-platform-launcher</artifactId><version>1.12.2</version>
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>org.springframework</groupId><artifactId>spring-test</artifactId><version>6.2.19</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>

  <profiles>
    <profile> <!-- An installation without tests needn't download Kafka. -->
      <id>tests</id>
      <activation><property><name>!maven.test.skip</name></property></activation>
      <dependencies>
        <dependency>
          <groupId>org.springframework.kafka</groupId><artifactId>spring-kafka-test</artifactId>
          <version>3.3.16</version><scope>test</scope>
          <exclusions>
            <exclusion><groupId>org.rocksdb</groupId><artifactId>*</artifactId></exclusion>
            <exclusion><groupId>ch.qos.logback</groupId><artifactId>*</artifactId></exclusion>
          </exclusions>
        </dependency>
        <dependency>
          <groupId>junit</groupId><artifactId>junit</artifactId><version>4.13.2</version><scope>test</scope>
        </dependency>
        <dependency>
          <groupId>org.testng</groupId><artifactId>testng</artifactId><version>7.11.0</version><scope>test</scope>
        </dependency>
      </dependencies>
    </profile>
  </profiles>

  <properties>
    <maven.compiler.release>17</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <project.build.outputTimestamp>2026-01-01T00:00:00Z</project.build.outputTimestamp>
  </properties>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId><version>3.14.1</version>
        <configuration>
          <proc>none</proc>
          <showWarnings>true</showWarnings>
          <compilerArgs>
            <arg>-Xlint:all,-classfile,-try</arg><arg>-Xdoclint:all,-missing</arg><arg>-Werror</arg>
          </compilerArgs>
        </configuration>
      </plugin>
      <plugin><artifactId>maven-resources-plugin</artifactId><version>3.3.1</version></plugin>
      <plugin><artifactId>maven-jar-plugin</artifactId><version>3.4.2</version></plugin>
      <plugin><artifactId>maven-install-plugin</artifactId><version>3.1.4</version></plugin>
      <plugin><artifactId>maven-source-plugin</artifactId><version>3.3.1</version></plugin>
      <plugin>
        <artifactId>maven-javadoc-plugin</artifactId><version>3.11.3</version>
        <configuration><doclint>all,-missing</doclint><quiet>true</quiet><legacyMode>true</legacyMode></configuration>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId><version>3.5.6</version>
        <configuration><argLine>-XX:TieredStopAtLevel=1 -XX:+UseSerialGC</argLine></configuration>
      </plugin>
    </plugins>
  </build>
</project>
