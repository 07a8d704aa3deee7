#!/usr/bin/env bash
# Runs a Java program of one file with Spark's own client, which is in PyPI's `pyspark`. It needs a JDK 25 or later.
# SPARK_JARS may name the folder `jars` of a Spark 4.
set -euo pipefail
jars=${SPARK_JARS:-$(python3 -c 'import pyspark; print(pyspark.__path__[0])')/jars}
# With the jars of its engine on the path, a classic Spark would start.
shared=$(find "$jars" -maxdepth 1 -name '*.jar' | grep -Ev '/spark-(sql_|catalyst_|connect_|hive|pipelines_)' | sort | paste -sd:)
exec java --add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.util.calendar=ALL-UNNAMED \
  --sun-misc-unsafe-memory-access=allow --enable-native-access=ALL-UNNAMED \
  -cp "$(echo "$jars"/connect-repl/spark-connect-client-jvm*.jar):$shared" "$@"
