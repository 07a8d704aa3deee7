//! The keys of Spark's configuration that have a default here. Of the others, those that only tune Spark are kept.

use self::ValueRule::*;

pub(super) const ANSI: &str = "spark.sql.ansi.enabled";
pub(super) const CASE_SENSITIVE: &str = "spark.sql.caseSensitive";
pub(super) const DEFAULT_FORMAT: &str = "spark.sql.sources.default";
pub(super) const FILE_ROWS: &str = "spark.sql.files.maxRecordsPerFile";
pub(super) const IDLE_TIME: &str = "spark.connect.session.manager.defaultSessionTimeout";
pub(super) const MAP_KEY_POLICY: &str = "spark.sql.mapKeyDedupPolicy";
pub(super) const MERGE_SCHEMA: &str = "spark.sql.parquet.mergeSchema";
pub(super) const OVERWRITE_MODE: &str = "spark.sql.sources.partitionOverwriteMode";
pub(super) const SIZE_OF_NULL: &str = "spark.sql.legacy.sizeOfNull";
pub(super) const PACKAGES: &str = "spark.shoal.packages";
pub(super) const PARQUET_CODEC: &str = "spark.sql.parquet.compression.codec";
pub(super) const PYTHON_BATCH_ROWS: &str = "spark.sql.execution.arrow.maxRecordsPerBatch";
pub(super) const TIME_ZONE: &str = "spark.sql.session.timeZone";

/// The values that a key takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueRule {
    Any,
    Boolean,
    Number,
    OneOf(&'static [&'static str]),
    Zone,
    IdleTime,
    /// The name of a stored lock file, or nothing.
    LockFile,
    /// Only its default: another value has a meaning that Shoal lacks.
    Fixed,
}

/// Keys with their defaults.
pub(super) const KEYS: &[(&str, &str, ValueRule)] = &[
    // These are followed.
    (ANSI, "true", Boolean),
    (CASE_SENSITIVE, "false", Boolean),
    (DEFAULT_FORMAT, "parquet", Any),
    (FILE_ROWS, "0", Number),
    (IDLE_TIME, "60m", IdleTime),
    (MAP_KEY_POLICY, "EXCEPTION", OneOf(&["EXCEPTION", "LAST_WIN"])),
    (MERGE_SCHEMA, "false", Boolean),
    (OVERWRITE_MODE, "STATIC", OneOf(&["STATIC", "DYNAMIC"])),
    (SIZE_OF_NULL, "true", Boolean),
    (PACKAGES, "", LockFile),
    (PARQUET_CODEC, "snappy", Any),
    (PYTHON_BATCH_ROWS, "10000", Number),
    (TIME_ZONE, "UTC", Zone),
    ("spark.databricks.delta.properties.defaults.appendOnly", "false", Boolean),
    ("spark.databricks.delta.properties.defaults.enableChangeDataFeed", "false", Boolean),
    ("spark.databricks.delta.schema.autoMerge.enabled", "false", Boolean),
    ("spark.sql.variable.substitute", "true", Boolean),
    // These would change answers.
    ("spark.hadoop.mapreduce.fileoutputcommitter.marksuccessfuljobs", "true", Fixed),
    ("spark.sql.analyzer.failAmbiguousSelfJoin", "true", Fixed),
    ("spark.sql.ansi.doubleQuotedIdentifiers", "false", Fixed),
    ("spark.sql.ansi.enforceReservedKeywords", "false", Fixed),
    ("spark.sql.ansi.relationPrecedence", "false", Fixed),
    ("spark.sql.binaryOutputStyle", "HEX_DISCRETE", Fixed),
    ("spark.sql.catalog.spark_catalog.defaultDatabase", "default", Fixed),
    ("spark.sql.charAsVarchar", "false", Fixed),
    ("spark.sql.columnNameOfCorruptRecord", "_corrupt_record", Fixed),
    ("spark.sql.crossJoin.enabled", "true", Fixed),
    ("spark.sql.csv.parser.columnPruning.enabled", "false", Fixed),
    ("spark.sql.decimalOperations.allowPrecisionLoss", "true", Fixed),
    ("spark.sql.defaultCatalog", "spark_catalog", Fixed),
    ("spark.sql.files.ignoreCorruptFiles", "false", Fixed),
    ("spark.sql.files.ignoreMissingFiles", "false", Fixed),
    ("spark.sql.function.concatBinaryAsString", "false", Fixed),
    ("spark.sql.function.eltOutputAsString", "false", Fixed),
    ("spark.sql.globalTempDatabase", "global_temp", Fixed),
    ("spark.sql.groupByAliases", "true", Fixed),
    ("spark.sql.groupByOrdinal", "true", Fixed),
    ("spark.sql.jsonGenerator.ignoreNullFields", "true", Fixed),
    ("spark.sql.lateralColumnAlias.enableImplicitResolution", "true", Fixed),
    ("spark.sql.legacy.execution.pandas.groupedMap.assignColumnsByName", "true", Fixed),
    ("spark.sql.legacy.followThreeValuedLogicInArrayExists", "true", Fixed),
    ("spark.sql.legacy.literal.pickMinimumPrecision", "true", Fixed),
    ("spark.sql.legacy.timeParserPolicy", "CORRECTED", Fixed),
    ("spark.hadoop.orc.force.positional.evolution", "false", Fixed),
    ("orc.force.positional.evolution", "false", Fixed),
    ("spark.sql.orc.mergeSchema", "false", Fixed),
    ("spark.sql.orderByOrdinal", "true", Fixed),
    ("spark.sql.parquet.binaryAsString", "false", Fixed),
    ("spark.sql.parquet.fieldId.read.enabled", "false", Fixed),
    ("spark.sql.parquet.inferTimestampNTZ.enabled", "true", Fixed),
    ("spark.sql.parquet.int96AsTimestamp", "true", Fixed),
    ("spark.sql.parquet.int96TimestampConversion", "false", Fixed),
    ("spark.sql.parquet.outputTimestampType", "TIMESTAMP_MICROS", Fixed),
    ("spark.sql.parquet.writeLegacyFormat", "false", Fixed),
    ("spark.sql.parser.escapedStringLiterals", "false", Fixed),
    ("spark.sql.parser.quotedRegexColumnNames", "false", Fixed),
    ("spark.sql.retainGroupColumns", "true", Fixed),
    ("spark.sql.runSQLOnFiles", "true", Fixed),
    ("spark.sql.sources.partitionColumnTypeInference.enabled", "true", Fixed),
    ("spark.sql.storeAssignmentPolicy", "ANSI", Fixed),
    ("spark.sql.timestampType", "TIMESTAMP_LTZ", Fixed),
    // These tell clients how to send plans and rows.
    ("spark.connect.session.planCompression.defaultAlgorithm", "NONE", Fixed),
    ("spark.connect.session.planCompression.threshold", "-1", Fixed),
    ("spark.sql.session.localRelationBatchOfChunksSizeBytes", "268435456", Number),
    ("spark.sql.session.localRelationCacheThreshold", "1048576", Number),
    ("spark.sql.session.localRelationChunkSizeBytes", "16777216", Number),
    ("spark.sql.session.localRelationChunkSizeRows", "65536", Number),
    ("spark.sql.session.localRelationSizeLimit", "100663296", Fixed),
    // Clients act on these by themselves.
    ("spark.sql.connect.serverStacktrace.enabled", "false", Boolean),
    ("spark.sql.datetime.java8API.enabled", "false", Boolean),
    ("spark.sql.execution.arrow.pyspark.enabled", "true", Boolean),
    ("spark.sql.execution.arrow.pyspark.fallback.enabled", "true", Boolean),
    ("spark.sql.execution.arrow.pyspark.selfDestruct.enabled", "false", Boolean),
    ("spark.sql.execution.arrow.useLargeVarTypes", "false", Boolean),
    ("spark.sql.execution.pandas.convertToArrowArraySafely", "true", Boolean),
    ("spark.sql.execution.pandas.inferPandasDictAsMap", "false", Boolean),
    ("spark.sql.execution.pandas.structHandlingMode", "legacy", OneOf(&["legacy", "row", "dict"])),
    ("spark.sql.execution.pyspark.binaryAsBytes", "true", Boolean),
    ("spark.sql.execution.pythonUDF.arrow.enabled", "true", Boolean),
    ("spark.sql.execution.pythonUDTF.arrow.enabled", "true", Boolean),
    ("spark.sql.pyspark.inferNestedDictAsStruct.enabled", "false", Boolean),
    ("spark.sql.pyspark.jvmStacktrace.enabled", "false", Boolean),
    ("spark.sql.pyspark.legacy.inferArrayTypeFromFirstElement.enabled", "false", Boolean),
    ("spark.sql.pyspark.legacy.inferMapTypeFromFirstPair.enabled", "false", Boolean),
    ("spark.sql.repl.eagerEval.enabled", "false", Boolean),
    ("spark.sql.repl.eagerEval.maxNumRows", "20", Number),
    ("spark.sql.repl.eagerEval.truncate", "20", Number),
    // Programs often read these before they tune them.
    ("spark.sql.adaptive.enabled", "true", Boolean),
    ("spark.sql.autoBroadcastJoinThreshold", "10485760b", Any),
    ("spark.sql.files.maxPartitionBytes", "134217728b", Any),
    ("spark.sql.shuffle.partitions", "200", Number),
];

/// The beginnings of keys that do more than tune, with what Shoal does instead.
pub(super) const OTHER_WAYS: &[(&str, &str)] = &[
    ("spark.sql.avro.compression.", "it writes no Avro"),
    ("spark.hadoop.dfs.", "it reaches HDFS by the NameNode in the URL"),
    ("spark.hadoop.fs.", "the peers reach other stores with what `shoal credentials add` has given them"),
    ("fs.", "the peers reach other stores with what `shoal credentials add` has given them"),
    ("spark.jars", "it runs no JVM, and reads Delta, Parquet, CSV and JSON by itself"),
    ("spark.sql.warehouse.dir", "the table d.t is the folder d/t"),
];

/// Whether a key of Hadoop's file systems chooses the server or the encryption. Ignoring it would misplace data.
pub(super) fn redirects_storage(key: &str) -> bool {
    const PARTS: [&str; 6] = ["endpoint", "encryption", "defaultFS", "default.name", "root.url", "namenode"];
    let key = key.strip_prefix("spark.hadoop.").unwrap_or(key);
    // A region and the endpoint of a token belong to the credentials.
    (key.starts_with("fs.") || key.starts_with("dfs."))
        && PARTS.iter().any(|part| key.contains(part))
        && !key.ends_with("endpoint.region")
        && !key.contains("oauth2")
}
