<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.github.kbroker</groupId>
  <artifactId>kbroker-junit</artifactId>
  <version>0.0.0-dev</version> <!-- sdk/build.sh sets the release version -->

  <name>kbroker for JUnit and Spring</name>
  <description>A Kafka-compatible broker for tests: starts in milliseconds, needs no Docker and no sleeps</description>
  <url>https://github.com/kbroker/kbroker</url>
  <licenses><license><name>Apache-2.0</name><url>https://www.apache.org/licenses/LICENSE-2.0.txt</url></license></licenses>
  <developers><developer><name>The kbroker project</name></developer></developers>
  <scm>
    <connection>scm:git:https://github.com/kbroker/kbroker.git</connection>
    <developerConnection>scm:git:ssh://git@github.com/kbroker/kbroker.git</developerConnection>
    <url>https://github.com/kbroker/kbroker</url>
  </scm>

  <!-- The rest is for building. A release replaces it with a dependency on the binary for each platform. -->
  <properties>
    <maven.compiler.release>17</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <project.build.outputTimestamp>2026-01-01T00:00:00Z</project.build.outputTimestamp>
    <boot3.version>3.5.16</boot3.version>
    <boot4.version>4.2.1</boot4.version>
  </properties>

  <!-- None of these is transitive. Only the JUnit and Spring classes need the provided ones. -->
  <dependencies>
    <dependency> <!-- Copied into the jar under another package name. Its license, 0BSD, requires no notice. -->
      <groupId>org.tukaani</groupId><artifactId>xz</artifactId><version>1.12</version><optional>true</optional>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId><artifactId>junit-jupiter-api</artifactId><version>5.12.2</version>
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
    <dependency>
      <groupId>org.springframework.boot</groupId><artifactId>spring-boot-testcontainers</artifactId>
      <version>${boot3.version}</version><scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId><artifactId>spring-boot-kafka</artifactId>
      <version>${boot4.version}</version><scope>provided</scope>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency>
      <groupId>org.springframework.kafka</groupId><artifactId>spring-kafka</artifactId><version>3.3.16</version>
      <scope>provided</scope>
    </dependency>

    <dependency>
      <groupId>org.junit.jupiter</groupId><artifactId>junit-jupiter</artifactId><version>5.12.2</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId><artifactId>spring-boot-test</artifactId>
      <version>${boot3.version}</version><scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.apache.avro</groupId><artifactId>avro</artifactId><version>1.12.2</version><scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId><version>3.14.1</version>
        <configuration>
          <proc>none</proc>
          <showWarnings>true</showWarnings>
          <compilerArgs>
            <!-- classfile: Spring's classes name annotations that aren't there. try: a block needn't use its fault. -->
            <arg>-Xlint:all,-classfile,-try</arg>
            <arg>-Xdoclint:all,-missing</arg>
            <arg>-Werror</arg>
          </compilerArgs>
        </configuration>
      </plugin>
      <plugin><artifactId>maven-resources-plugin</artifactId><version>3.3.1</version></plugin>
      <plugin><artifactId>maven-install-plugin</artifactId><version>3.1.4</version></plugin>
      <plugin><artifactId>maven-source-plugin</artifactId><version>3.3.1</version></plugin>
      <plugin>
        <artifactId>maven-javadoc-plugin</artifactId><version>3.11.3</version>
        <configuration><doclint>all,-missing</doclint><quiet>true</quiet></configuration>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId><version>3.5.6</version>
        <configuration>
          <argLine>-XX:TieredStopAtLevel=1 -XX:+UseSerialGC</argLine>
          <!-- Only the compiler needs Spring Boot 4's classes in addition to those of 3. -->
          <classpathDependencyExcludes>org.springframework.boot:spring-boot-kafka</classpathDependencyExcludes>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId><version>3.4.2</version>
        <configuration>
          <archive>
            <manifestEntries><Automatic-Module-Name>io.github.kbroker</Automatic-Module-Name></manifestEntries>
          </archive>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-shade-plugin</artifactId><version>3.6.1</version>
        <executions>
          <execution>
            <goals><goal>shade</goal></goals>
            <configuration>
              <createDependencyReducedPom>false</createDependencyReducedPom>
              <relocations>
                <relocation>
                  <pattern>org.tukaani.xz</pattern><shadedPattern>io.github.kbroker.shaded.xz</shadedPattern>
                </relocation>
              </relocations>
              <filters>
                <filter><artifact>org.tukaani:xz</artifact><includes><include>org/**</include></includes></filter>
              </filters>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin> <!-- A jar that is built from a clone contains the binary for this machine. -->
        <groupId>org.codehaus.mojo</groupId><artifactId>exec-maven-plugin</artifactId><version>3.5.0</version>
        <executions>
          <execution>
            <phase>process-classes</phase>
            <goals><goal>exec</goal></goals>
            <configuration>
              <executable>go</executable>
              <workingDirectory>${project.basedir}/../..</workingDirectory>
              <environmentVariables><CGO_ENABLED>0</CGO_ENABLED></environmentVariables>
              <arguments>
                <argument>build</argument>
                <argument>-trimpath</argument>
                <argument>-ldflags=-s -w</argument>
                <argument>-o=${project.build.outputDirectory}/kbroker-bin/local/</argument>
                <argument>./cmd/kbroker</argument>
              </arguments>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
