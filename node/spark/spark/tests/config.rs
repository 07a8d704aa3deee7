//! The settings of a session.

use shoal_spark::internals::check;

#[test]
fn a_setting_that_may_change_a_result_is_refused_and_one_that_tunes_is_kept() {
    for (key, value) in [
        ("spark.databricks.delta.write.txnVersion.autoReset.enabled", "true"),
        ("spark.hadoop.mapreduce.input.fileinputformat.input.dir.recursive", "true"),
        ("spark.sql.files.ignoredPathSegmentRegex", "^x"),
        ("spark.sql.legacy.followThreeValuedLogicInArrayExists", "false"),
        ("spark.hadoop.fs.s3a.endpoint", "x"),
        ("fs.s3a.bucket.payroll.endpoint", "x"),
        ("spark.hadoop.fs.s3a.encryption.algorithm", "SSE-KMS"),
        ("spark.hadoop.fs.defaultFS", "hdfs://x"),
        ("spark.sql.ofALaterRelease.enabled", "true"),
    ] {
        assert!(check(key, value).is_err_and(|error| error.to_string().contains(key)), "{key}");
    }
    for (key, value) in [
        ("spark.executor.memory", "4g"),
        ("my.own.key", "1"),
        ("spark.databricks.delta.write.txnVersion", "1"),
        ("spark.databricks.delta.properties.defaults.appendOnly", "true"),
        ("spark.databricks.delta.commitInfo.userMetadata", "nightly"),
        ("spark.sql.adaptive.skewJoin.enabled", "true"),
        ("spark.sql.extensions", "io.delta.sql.DeltaSparkSessionExtension"),
        ("spark.sql.crossJoin.enabled", "true"),
        ("spark.databricks.delta.optimizeWrite.enabled", "true"),
        ("spark.hadoop.fs.s3a.access.key", "x"),
        ("spark.hadoop.fs.s3a.endpoint.region", "x"),
        ("fs.azure.account.oauth2.client.endpoint", "x"),
        ("spark.hadoop.google.cloud.auth.service.account.enable", "true"),
        ("spark.sql.dynamicPartitionPruning.enabled", "true"),
    ] {
        assert!(check(key, value).is_ok(), "{key}");
    }
}
