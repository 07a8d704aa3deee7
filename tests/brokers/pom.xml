<?xml version="1.0" encoding="UTF-8"?>
<!-- The Kafka broker of the tests. `.ci/brokers` copies it and its libraries into the cache. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>shoal</groupId>
  <artifactId>brokers</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>${kafka}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
