<?xml version="1.0" encoding="UTF-8"?>
<!-- Camel with its RocketMQ component, and the client that it brings. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>interop</groupId><artifactId>camel-jars</artifactId><version>1</version>
  <properties><camel.version>4.17.0</camel.version></properties>
  <dependencies>
    <dependency><groupId>org.apache.camel</groupId><artifactId>camel-core</artifactId><version>${camel.version}</version></dependency>
    <dependency><groupId>org.apache.camel</groupId><artifactId>camel-rocketmq</artifactId><version>${camel.version}</version></dependency>
  </dependencies>
</project>
