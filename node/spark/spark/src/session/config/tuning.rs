//! Tells the keys that only tune Spark from those that may change a result.
//!
//! Within the namespaces of Spark SQL and Delta, a key that is listed nowhere is refused: it may have a meaning.

/// The namespaces whose keys can change what is read, computed or stored.
const NAMESPACES: [&str; 5] = ["spark.sql.", "spark.databricks.delta.", "spark.delta.", "spark.hadoop.", "delta."];

/// The beginnings of keys, after their namespace, that change speed, layout, limits or logs, and no rows.
#[rustfmt::skip]
const TUNING: &[&str] = &[
    // Planning and execution.
    "adaptive.", "analyzer.maxIterations", "broadcast", "bucketing.", "cache.", "cartesianProductExec.", "cbo.",
    "codegen.", "columnVector.", "connect.", "constraintPropagation.", "defaultCacheStorageLevel", "defaultSizeInBytes",
    "exchange.", "execution.arrow.", "execution.broadcast", "execution.interruptOnCancel", "execution.pandas.udf.",
    "execution.pyspark.udf.", "execution.python.udf.", "execution.rangeExchange.", "execution.remove",
    "execution.reuse", "execution.sortBefore", "execution.topK", "execution.use", "inMemory", "join.",
    "leafNodeDefaultParallelism", "limit.", "max", "metadataCacheTTLSeconds", "objectHashAggregate.", "optimize",
    "pivotMaxValues", "requireAllClusterKeys", "shuffle", "sort.", "sortMergeJoinExec.", "statistics.",
    "subexpressionElimination.", "subquery.", "transposeMaxValues", "window.", "windowExec.",
    "dynamicPartitionPruning.", "tungsten.",
    // Reading and writing files.
    "csv.filterPushdown.", "files.max", "files.min", "files.openCostInBytes", "filesourceTableRelationCacheSize",
    "json.filterPushdown.", "parquet.aggregatePushdown", "parquet.block.", "parquet.columnarReader", "parquet.enable",
    "parquet.filterPushdown", "parquet.output.committer.", "parquet.page.", "parquet.pushdown.",
    "sources.bucketing.", "sources.commitProtocolClass", "sources.fileCompressionFactor", "sources.ignoreDataLocality",
    "sources.outputCommitterClass", "sources.parallelPartitionDiscovery.", "sources.useV1SourceList", "sources.v2.",
    "mapreduce.fileoutputcommitter.algorithm.", "mapreduce.fileoutputcommitter.cleanup",
    "mapreduce.input.fileinputformat.list-status.", "mapreduce.input.fileinputformat.split.",
    "mapreduce.outputcommitter.", "io.compression.codecs", "parquet.cacheMetadata", "parquet.fs.optimized.",
    // Clusters and logins. The peers have their own.
    "aws.", "google.cloud.auth.", "hadoop.security.", "yarn.",
    // Delta.
    "autoCompact.", "checkpoint", "logStore.", "merge.", "properties.defaults.autoOptimize.",
    "properties.defaults.checkpoint", "properties.defaults.dataSkipping", "retentionDurationCheck.",
    "preview.", "snapshotPartitions", "stats.", "vacuum.",
    // Logs and displays.
    "cli.", "dataFrameQueryContext.", "debug", "error.", "event.", "planChange", "pyspark.", "queryExecutionListeners",
    "redaction.", "stackTraces", "ui.",
    // What these govern is refused where a program uses it, or is always on.
    "artifact.", "catalog.", "catalogImplementation", "extensions", "geospatial.", "hive.", "javax.jdo.", "orc.",
    "pipelines.", "scripting.", "streaming.", "thriftServer.", "timeType.", "tvf.", "variant.", "xml.",
];

/// Whether a key that has no default here can be kept without effect.
pub(super) fn changes_no_result(key: &str) -> bool {
    let name = NAMESPACES.iter().find_map(|namespace| key.strip_prefix(namespace));
    name.is_none_or(|name| TUNING.iter().any(|start| name.starts_with(start)))
}
