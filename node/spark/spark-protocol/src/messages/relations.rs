//! `spark/connect/relations.proto`.

messages! {
    Relation { 1 common: bytes; RelationKind {
        2 Read: {Read}, 3 Project: {Project}, 4 Filter: {Filter}, 5 Join: {Join}, 6 SetOp: {SetOperation},
        7 Sort: {Sort}, 8 Limit: {Limit}, 9 Aggregate: {Aggregate}, 10 Sql: {Sql}, 11 LocalRelation: {LocalRelation},
        12 Sample: {Sample}, 13 Offset: {Offset}, 14 Deduplicate: {Deduplicate}, 15 Range: {Range},
        16 SubqueryAlias: {SubqueryAlias}, 17 Repartition: {Repartition}, 18 ToDf: {ToDf},
        19 WithColumnsRenamed: {WithColumnsRenamed}, 20 ShowString: {ShowString}, 21 Drop: {Drop}, 22 Tail: {Tail},
        23 WithColumns: {WithColumns}, 24 Hint: {Hint}, 25 Unpivot: {Unpivot}, 26 ToSchema: {ToSchema},
        27 RepartitionByExpression: {RepartitionByExpression}, 28 MapPartitions: {MapPartitions},
        29 CollectMetrics: {CollectMetrics}, 30 Parse: {Parse}, 31 GroupMap: {GroupMap}, 32 CoGroupMap: {CoGroupMap},
        33 WithWatermark: {WithWatermark}, 34 ApplyInPandasWithState: bytes, 35 HtmlString: {HtmlString},
        36 CachedLocalRelation: bytes, 37 CachedRemoteRelation: {CachedRemoteRelation},
        38 CommonInlineUserDefinedTableFunction: bytes, 39 AsOfJoin: bytes, 40 CommonInlineUserDefinedDataSource: bytes,
        41 WithRelations: {WithRelations}, 42 Transpose: {Transpose},
        43 UnresolvedTableValuedFunction: {UnresolvedTableValuedFunction}, 44 LateralJoin: {LateralJoin},
        45 ChunkedCachedLocalRelation: {ChunkedCachedLocalRelation}, 46 RelationChanges: bytes, 47 NearestByJoin: bytes,
        90 FillNa: {NaFill}, 91 DropNa: {NaDrop}, 92 Replace: {NaReplace}, 100 Summary: {StatSummary},
        101 Crosstab: {StatCrosstab}, 102 Describe: {StatDescribe}, 103 Cov: {StatCov}, 104 Corr: {StatCorr},
        105 ApproxQuantile: {StatApproxQuantile}, 106 FreqItems: {StatFreqItems}, 107 SampleBy: {StatSampleBy},
        200 Catalog: bytes, 300 MlRelation: bytes, 998 Extension: bytes,
    } }
    RelationCommon { 2 plan_id: (int64) }

    Read { 3 is_streaming: bool; ReadKind { 1 NamedTable: {NamedTable}, 2 DataSource: {DataSource} } }
    NamedTable { 1 unparsed_identifier: string, 2 options: [bytes] }
    DataSource { 1 format: string, 2 schema: string, 3 options: [bytes], 4 paths: [string], 5 predicates: [string] }
    Parse { 1 input: bytes, 2 format: int32, 3 schema: (bytes), 4 options: [bytes] }
    Sql { 1 query: string, 2 args: [bytes], 3 pos_args: [bytes], 4 named_arguments: [bytes], 5 pos_arguments: [bytes] }
    WithRelations { 1 root: bytes, 2 references: [bytes] }
    LocalRelation { 1 data: (bytes), 2 schema: (string) }
    ChunkedCachedLocalRelation { 1 data_hashes: [string], 2 schema_hash: (string) }
    CachedRemoteRelation { 1 relation_id: string }
    Range { 1 start: int64, 2 end: int64, 3 step: int64, 4 num_partitions: (int32) }
    UnresolvedTableValuedFunction { 1 function_name: string, 2 arguments: [bytes] }

    Project { 1 input: (bytes), 3 expressions: [bytes] }
    WithColumns { 1 input: bytes, 2 aliases: [bytes] }
    Filter { 1 input: bytes, 2 condition: bytes }
    Aggregate {
        1 input: bytes, 2 group_type: int32, 3 grouping_expressions: [bytes], 4 aggregate_expressions: [bytes],
        5 pivot: bytes, 6 grouping_sets: [bytes],
    }
    Pivot { 1 col: bytes, 2 values: [bytes] }
    GroupingSets { 1 grouping_set: [bytes] }
    Sort { 1 input: bytes, 2 order: [bytes], 3 is_global: bool }

    Join {
        1 left: bytes, 2 right: bytes, 3 join_condition: (bytes), 4 join_type: int32, 5 using_columns: [string],
        6 join_data_type: (bytes),
    }
    LateralJoin { 1 left: bytes, 2 right: bytes, 3 join_condition: (bytes), 4 join_type: int32 }
    SetOperation {
        1 left_input: bytes, 2 right_input: bytes, 3 set_op_type: int32, 4 is_all: bool, 5 by_name: bool,
        6 allow_missing_columns: bool,
    }
    Limit { 1 input: bytes, 2 limit: int32 }
    Offset { 1 input: bytes, 2 offset: int32 }
    Tail { 1 input: bytes, 2 limit: int32 }
    Deduplicate { 1 input: bytes, 2 column_names: [string], 3 all_columns_as_keys: bool, 4 within_watermark: bool }
    Sample {
        1 input: bytes, 2 lower_bound: double, 3 upper_bound: double, 4 with_replacement: bool, 5 seed: (int64),
        6 deterministic_order: bool
    }
    Repartition { 1 input: bytes, 2 num_partitions: int32, 3 shuffle: bool }
    RepartitionByExpression { 1 input: bytes, 2 partition_exprs: [bytes], 3 num_partitions: (int32) }
    CollectMetrics { 1 input: bytes, 2 name: string, 3 metrics: [bytes] }
    Hint { 1 input: bytes, 2 name: string, 3 parameters: [bytes] }
    WithWatermark { 1 input: bytes, 2 event_time: string, 3 delay_threshold: string }

    SubqueryAlias { 1 input: bytes, 2 alias: string }
    ToDf { 1 input: bytes, 2 column_names: [string] }
    WithColumnsRenamed { 1 input: bytes, 2 rename_columns_map: [bytes], 3 renames: [bytes] }
    Drop { 1 input: bytes, 2 columns: [bytes], 3 column_names: [string] }
    ToSchema { 1 input: bytes, 2 schema: bytes }
    Unpivot {
        1 input: bytes, 2 ids: [bytes], 3 values: (bytes), 4 variable_column_name: string, 5 value_column_name: string,
    }
    Values { 1 values: [bytes] }
    Transpose { 1 input: bytes, 2 index_columns: [bytes] }

    NaFill { 1 input: bytes, 2 cols: [string], 3 values: [bytes] }
    NaDrop { 1 input: bytes, 2 cols: [string], 3 min_non_nulls: (int32) }
    NaReplace { 1 input: bytes, 2 cols: [string], 3 replacements: [bytes] }
    Replacement { 1 old_value: bytes, 2 new_value: bytes }
    StatSummary { 1 input: bytes, 2 statistics: [string] }
    StatDescribe { 1 input: bytes, 2 cols: [string] }
    StatCrosstab { 1 input: bytes, 2 col1: string, 3 col2: string }
    StatCov { 1 input: bytes, 2 col1: string, 3 col2: string }
    StatCorr { 1 input: bytes, 2 col1: string, 3 col2: string, 4 method: (string) }
    StatApproxQuantile { 1 input: bytes, 2 cols: [string], 3 probabilities: [double], 4 relative_error: double }
    StatFreqItems { 1 input: bytes, 2 cols: [string], 3 support: (double) }
    StatSampleBy { 1 input: bytes, 2 col: bytes, 3 fractions: [bytes], 5 seed: (int64) }
    Fraction { 1 stratum: bytes, 2 fraction: double }

    MapPartitions { 1 input: bytes, 2 func: bytes, 3 is_barrier: bool }
    CommonInlineUserDefinedTableFunction {
        1 function_name: string, 2 deterministic: bool, 3 arguments: [bytes], 4 python_udtf: bytes,
    }
    PythonUdtf { 1 return_type: (bytes), 2 eval_type: int32, 3 command: bytes, 4 python_ver: string }
    GroupMap { 1 input: bytes, 2 grouping_expressions: [bytes], 3 func: bytes }
    CoGroupMap {
        1 input: bytes, 2 input_grouping_expressions: [bytes], 3 other: bytes, 4 other_grouping_expressions: [bytes],
        5 func: bytes,
    }

    ShowString { 1 input: bytes, 2 num_rows: int32, 3 truncate: int32, 4 vertical: bool }
    HtmlString { 1 input: bytes, 2 num_rows: int32, 3 truncate: int32 }
}
