//! `delta/connect/*.proto`: the messages of `DeltaTable`.

messages! {
    DeltaTable { ; TableKind { 1 Path: {Path}, 2 TableOrViewName: string } }
    Path { 1 path: string }
    DeltaRelation { ; RelationKind {
        1 Scan: {Scan}, 2 DescribeHistory: {Scan}, 3 DescribeDetail: {Scan}, 4 ConvertToDelta: {ConvertToDelta},
        5 RestoreTable: {RestoreTable}, 6 IsDeltaTable: {Path}, 7 DeleteFromTable: {UpdateTable},
        8 UpdateTable: {UpdateTable}, 9 MergeIntoTable: {MergeIntoTable}, 10 OptimizeTable: {OptimizeTable},
    } }
    Scan { 1 table: bytes }
    ConvertToDelta { 1 identifier: string, 2 partition_schema_string: (string), 3 partition_schema_struct: (bytes) }
    RestoreTable { 1 table: bytes, 2 version: (int64), 3 timestamp: (string) }
    UpdateTable { 1 target: bytes, 2 condition: (bytes), 3 assignments: [bytes] }
    MergeIntoTable {
        1 target: bytes, 2 source: bytes, 3 condition: bytes, 4 matched_actions: [bytes],
        5 not_matched_actions: [bytes], 6 not_matched_by_source_actions: [bytes], 7 with_schema_evolution: bool,
    }
    Action { 1 condition: (bytes); ActionKind {
        2 DeleteAction: bytes, 3 UpdateAction: {UpdateAction}, 4 UpdateStarAction: bytes,
        5 InsertAction: {UpdateAction}, 6 InsertStarAction: bytes,
    } }
    UpdateAction { 1 assignments: [bytes] }
    Assignment { 1 field: bytes, 2 value: bytes }
    OptimizeTable { 1 table: bytes, 2 partition_filters: [string], 3 zorder_columns: [string] }
    UpgradeTableProtocol { 1 table: bytes, 2 reader_version: int32, 3 writer_version: int32 }
    AddFeatureSupport { 1 table: bytes, 2 feature_name: string }
    DeltaCommand { ; CommandKind {
        1 CloneTable: {CloneTable}, 2 VacuumTable: {VacuumTable}, 3 UpgradeTableProtocol: {UpgradeTableProtocol},
        4 Generate: bytes, 5 CreateDeltaTable: {CreateDeltaTable}, 6 AddFeatureSupport: {AddFeatureSupport},
        7 DropFeatureSupport: bytes,
    } }
    CloneTable {
        1 table: bytes, 2 target: string, 3 version: (int32), 4 timestamp: (string), 6 replace: bool,
        7 properties: [bytes],
    }
    VacuumTable { 1 table: bytes, 2 retention_hours: (double) }
    CreateDeltaTable {
        1 mode: int32, 2 table_name: (string), 3 location: (string), 4 comment: (string), 5 columns: [bytes],
        6 partitioning_columns: [string], 7 properties: [bytes], 8 clustering_columns: [string],
    }
    Column {
        1 name: string, 2 data_type: bytes, 3 nullable: bool, 4 generated_always_as: (string), 5 comment: (string),
        6 identity_info: (bytes),
    }
}
