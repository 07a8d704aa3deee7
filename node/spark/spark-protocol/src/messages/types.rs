//! `spark/connect/types.proto`.

messages! {
    DataType { ; TypeKind {
        1 Null: bytes, 2 Binary: bytes, 3 Boolean: bytes, 4 Byte: bytes, 5 Short: bytes, 6 Integer: bytes,
        7 Long: bytes, 8 Float: bytes, 9 Double: bytes, 10 Decimal: {Decimal}, 11 String: {Text}, 12 Char: bytes,
        13 VarChar: bytes, 14 Date: bytes, 15 Timestamp: bytes, 16 TimestampNtz: bytes, 17 CalendarInterval: bytes,
        18 YearMonthInterval: {YearMonthInterval}, 19 DayTimeInterval: {DayTimeInterval}, 20 Array: {Array},
        21 Struct: {Struct}, 22 Map: {Map}, 23 Udt: bytes, 24 Unparsed: {Unparsed}, 25 Variant: bytes,
        26 Geometry: bytes, 27 Geography: bytes, 28 Time: {Time},
    } }
    Decimal { 1 scale: (int32), 2 precision: (int32) }
    Text { 2 collation: string }
    Time { 1 precision: (int32) }
    YearMonthInterval { 1 start_field: (int32), 2 end_field: (int32) }
    DayTimeInterval { 1 start_field: (int32), 2 end_field: (int32) }
    Array { 1 element_type: bytes, 2 contains_null: bool }
    Map { 1 key_type: bytes, 2 value_type: bytes, 3 value_contains_null: bool }
    Struct { 1 fields: [bytes] }
    StructField { 1 name: string, 2 data_type: bytes, 3 nullable: bool, 4 metadata: (string) }
    Unparsed { 1 data_type_string: string }
}
