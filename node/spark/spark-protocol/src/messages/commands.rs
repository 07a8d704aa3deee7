//! `spark/connect/commands.proto`, and the plan of `base.proto`.

messages! {
    Plan { ; PlanKind { 1 Root: bytes, 2 Command: bytes, 3 CompressedOperation: bytes } }
    Command { ; CommandKind {
        1 RegisterFunction: bytes, 2 WriteOperation: {WriteOperation},
        3 CreateDataframeView: {CreateDataFrameViewCommand}, 4 WriteOperationV2: {WriteOperationV2},
        5 SqlCommand: {SqlCommand}, 6 WriteStreamOperationStart: bytes, 7 StreamingQueryCommand: bytes,
        8 GetResourcesCommand: bytes, 9 StreamingQueryManagerCommand: bytes, 10 RegisterTableFunction: bytes,
        11 StreamingQueryListenerBusCommand: bytes, 12 RegisterDataSource: bytes,
        13 CreateResourceProfileCommand: bytes, 14 CheckpointCommand: {CheckpointCommand},
        15 RemoveCachedRemoteRelationCommand: {RemoveCachedRemoteRelationCommand}, 16 MergeIntoTableCommand: bytes,
        17 MlCommand: bytes, 18 ExecuteExternalCommand: bytes, 19 PipelineCommand: bytes, 999 Extension: bytes,
    } }
    SqlCommand {
        1 sql: string, 2 args: [bytes], 3 pos_args: [bytes], 4 named_arguments: [bytes], 5 pos_arguments: [bytes],
        6 input: (bytes),
    }
    CreateDataFrameViewCommand { 1 input: bytes, 2 name: string, 3 is_global: bool, 4 replace: bool }
    WriteOperation {
        1 input: bytes, 2 source: (string), 5 mode: int32, 6 sort_column_names: [string],
        7 partitioning_columns: [string], 8 bucket_by: (bytes), 9 options: [bytes], 10 clustering_columns: [string],
        11 with_schema_evolution: bool;
        SaveKind { 3 Path: string, 4 Table: {SaveTable} }
    }
    SaveTable { 1 table_name: string, 2 save_method: int32 }
    WriteOperationV2 {
        1 input: bytes, 2 table_name: string, 3 provider: (string), 4 partitioning_columns: [bytes], 5 options: [bytes],
        6 table_properties: [bytes], 7 mode: int32, 8 overwrite_condition: bytes, 9 clustering_columns: [string],
        10 with_schema_evolution: bool,
    }
    MergeIntoTableCommand {
        1 target_table_name: string, 2 source_table_plan: bytes, 3 merge_condition: bytes, 4 match_actions: [bytes],
        5 not_matched_actions: [bytes], 6 not_matched_by_source_actions: [bytes], 7 with_schema_evolution: bool,
    }
    CheckpointCommand { 1 relation: bytes }
    RemoveCachedRemoteRelationCommand { 1 relation: bytes }
}
