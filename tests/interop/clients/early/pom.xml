<?xml version="1.0" encoding="UTF-8"?>
<!-- An early Java client. It needs -Drocketmq.group and -Drocketmq.version, as the group changed with release 4. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>interop</groupId><artifactId>early-client-jars</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>${rocketmq.group}</groupId><artifactId>rocketmq-client</artifactId><version>${rocketmq.version}</version></dependency>
  </dependencies>
</project>
