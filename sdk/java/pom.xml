<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <!-- Builds both libraries with one command. It isn't their parent, and isn't installed or published. -->
  <groupId>io.github.kbroker</groupId>
  <artifactId>kbroker-java</artifactId>
  <version>0.0.0-dev</version>
  <packaging>pom</packaging>

  <modules>
    <module>pom-junit.xml</module>
    <module>embedded-kafka</module>
  </modules>

  <build>
    <directory>target/all</directory> <!-- so that its clean phase, which runs last, spares kbroker-junit -->
    <plugins>
      <plugin>
        <artifactId>maven-install-plugin</artifactId><version>3.1.4</version>
        <configuration><skip>true</skip></configuration>
      </plugin>
      <plugin><artifactId>maven-source-plugin</artifactId><version>3.3.1</version></plugin>
      <plugin><artifactId>maven-javadoc-plugin</artifactId><version>3.11.3</version></plugin>
    </plugins>
  </build>
</project>
