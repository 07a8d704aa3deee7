//! `spark/connect/expressions.proto`.

messages! {
    Expression { ; ExpressionKind {
        1 Literal: bytes, 2 UnresolvedAttribute: {UnresolvedAttribute}, 3 UnresolvedFunction: {UnresolvedFunction},
        4 ExpressionString: {ExpressionString}, 5 UnresolvedStar: {UnresolvedStar}, 6 Alias: bytes, 7 Cast: {Cast},
        8 UnresolvedRegex: {UnresolvedRegex}, 9 SortOrder: bytes, 10 LambdaFunction: {LambdaFunction},
        11 Window: {Window}, 12 UnresolvedExtractValue: {UnresolvedExtractValue}, 13 UpdateFields: {UpdateFields},
        14 UnresolvedNamedLambdaVariable: {UnresolvedNamedLambdaVariable}, 15 CommonInlineUserDefinedFunction: bytes,
        16 CallFunction: {CallFunction}, 17 NamedArgumentExpression: {NamedArgumentExpression}, 19 MergeAction: bytes,
        20 TypedAggregateExpression: bytes, 21 SubqueryExpression: {SubqueryExpression},
        22 DirectShufflePartitionId: {DirectShufflePartitionID}, 999 Extension: bytes,
    } }
    UnresolvedAttribute { 1 unparsed_identifier: string, 2 plan_id: (int64), 3 is_metadata_column: bool }
    UnresolvedFunction { 1 function_name: string, 2 arguments: [bytes], 3 is_distinct: bool }
    CallFunction { 1 function_name: string, 2 arguments: [bytes] }
    ExpressionString { 1 expression: string }
    UnresolvedStar { 1 unparsed_target: (string), 2 plan_id: (int64) }
    UnresolvedRegex { 1 col_name: string, 2 plan_id: (int64) }
    UnresolvedExtractValue { 1 child: bytes, 2 extraction: bytes }
    UpdateFields { 1 struct_expression: bytes, 2 field_name: string, 3 value_expression: (bytes) }
    Alias { 1 expr: bytes, 2 name: [string], 3 metadata: (string) }
    Cast { 1 expr: bytes, 4 eval_mode: int32; CastKind { 2 Type: bytes, 3 TypeStr: string } }
    DirectShufflePartitionID { 1 child: bytes }
    SortOrder { 1 child: bytes, 2 direction: int32, 3 null_ordering: int32 }
    LambdaFunction { 1 function: bytes, 2 arguments: [bytes] }
    UnresolvedNamedLambdaVariable { 1 name_parts: [string] }
    MergeAction { 1 action_type: int32, 2 condition: (bytes), 3 assignments: [bytes] }
    NamedArgumentExpression { 1 key: string, 2 value: bytes }
    SubqueryExpression { 1 plan_id: int64, 2 subquery_type: int32, 3 table_arg_options: bytes, 4 in_subquery_values: [bytes] }
    TableArgOptions { 1 partition_spec: [bytes], 2 order_spec: [bytes], 3 with_single_partition: bool }

    Window { 1 window_function: bytes, 2 partition_spec: [bytes], 3 order_spec: [bytes], 4 frame_spec: (bytes) }
    WindowFrame { 1 frame_type: int32, 2 lower: bytes, 3 upper: bytes }
    FrameBoundary { ; BoundaryKind { 1 CurrentRow: bool, 2 Unbounded: bool, 3 Value: bytes } }

    CommonInlineUserDefinedFunction {
        1 function_name: string, 2 deterministic: bool, 3 arguments: [bytes], 7 is_distinct: bool;
        FunctionKind { 4 PythonUdf: {PythonUdf}, 5 ScalarScalaUdf: bytes, 6 JavaUdf: bytes }
    }
    PythonUdf { 1 output_type: bytes, 2 eval_type: int32, 3 command: bytes, 4 python_ver: string }

    Literal { 100 data_type: (bytes); LiteralKind {
        1 Null: bytes, 2 Binary: bytes, 3 Boolean: bool, 4 Byte: int32, 5 Short: int32, 6 Integer: int32, 7 Long: int64,
        10 Float: float, 11 Double: double, 12 Decimal: {Decimal}, 13 String: string, 16 Date: int32,
        17 Timestamp: int64, 18 TimestampNtz: int64, 19 CalendarInterval: {CalendarInterval},
        20 YearMonthInterval: int32, 21 DayTimeInterval: int64, 22 Array: {Array}, 23 Map: {Map}, 24 Struct: {Struct},
        25 SpecializedArray: bytes, 26 Time: {Time},
    } }
    Decimal { 1 value: string, 2 precision: int32, 3 scale: int32 }
    CalendarInterval { 1 months: int32, 2 days: int32, 3 microseconds: int64 }
    Array { 1 element_type: (bytes), 2 elements: [bytes] }
    Map { 1 key_type: (bytes), 2 value_type: (bytes), 3 keys: [bytes], 4 values: [bytes] }
    Struct { 1 struct_type: (bytes), 2 elements: [bytes] }
    Time { 1 nano: int64 }
}
