<?xml version="1.0" encoding="UTF-8"?>
<!-- The official Spring starter with the Spring Boot and the client that it brings: mvn -q -B dependency:copy-dependencies -DoutputDirectory=DIR -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>interop</groupId><artifactId>rocketmq-spring-jars</artifactId><version>1</version>
  <properties><starter.version>2.3.6</starter.version></properties>
  <dependencies>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-spring-boot-starter</artifactId><version>${starter.version}</version></dependency>
  </dependencies>
</project>
