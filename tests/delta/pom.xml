<?xml version="1.0" encoding="UTF-8"?>
<!-- Delta Lake for Spark. `.ci/delta` copies it into the cache. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>shoal</groupId>
  <artifactId>delta</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>io.delta</groupId>
      <artifactId>delta-spark_4.2_2.13</artifactId>
      <version>4.4.1</version>
    </dependency>
  </dependencies>
</project>
