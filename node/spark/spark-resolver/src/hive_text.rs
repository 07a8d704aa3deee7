//! Hive's delimited text, as plans over lines. It has no quotes, and a field that does not fit its type is NULL.

use shoal_spark_plan::{
    Expression, ExternalTable, FormatOptions, Literal, Plan, Read, RelationId, RelationKind, SparkType, StructField,
    spark_error, unsupported,
};
use shoal_types::Result;

const LINE: &str = "hive line";

/// Reads the files of a table.
pub(crate) fn hive_rows(table: &ExternalTable, options: &FormatOptions, plan: &mut Plan) -> Result<RelationId> {
    let TextLayout { fields, keys, delimiter, null } = TextLayout::of(table)?;
    let schema = Some([StructField::new(LINE, SparkType::String)].into_iter().chain(keys.clone()).collect());
    let read = Read { format: Some("text".into()), paths: vec![table.path.clone()], schema, options: options.clone() };
    let input = plan.add(RelationKind::Read(read))?;
    let parts = Expression::call("split", vec![Expression::column(LINE), text(format!("\\x{delimiter:02x}"))]);
    let value = |(at, field): (i32, &StructField)| {
        let part = Expression::call("get", vec![parts.clone(), Literal::Integer(at).into()]);
        parse_field(Expression::call("nullif", vec![part, text(null)]), &field.data_type).alias(&field.name)
    };
    let expressions = (0..).zip(&fields).map(value).chain(keys.iter().map(|key| Expression::column(&key.name)));
    plan.add(RelationKind::Project { input, expressions: expressions.collect() })
}

/// Turns rows with a table's columns into its lines, beside its partition columns.
pub fn hive_lines(table: &ExternalTable, input: RelationId, plan: &mut Plan) -> Result<RelationId> {
    let TextLayout { fields, keys, delimiter, null } = TextLayout::of(table)?;
    let part = |field: &StructField| {
        Expression::call("coalesce", vec![Expression::column(&field.name).cast(SparkType::String), text(null)])
    };
    let parts = [text(char::from(delimiter))].into_iter().chain(fields.iter().map(part)).collect();
    let keys = keys.iter().map(|key| Expression::column(&key.name));
    let expressions = [Expression::call("concat_ws", parts).alias(LINE)].into_iter().chain(keys).collect();
    plan.add(RelationKind::Project { input, expressions })
}

struct TextLayout<'a> {
    fields: Vec<StructField>,
    /// The partition columns.
    keys: Vec<StructField>,
    delimiter: u8,
    null: &'a str,
}

impl<'a> TextLayout<'a> {
    fn of(table: &'a ExternalTable) -> Result<Self> {
        let Some(columns) = table.schema.clone() else {
            return Err(spark_error("UNABLE_TO_INFER_SCHEMA", "A table of Hive's text needs its columns."));
        };
        if let Some(it) =
            columns.iter().find(|it| it.data_type.to_arrow().is_nested() || it.data_type == SparkType::Binary)
        {
            return Err(unsupported(format!("{} in Hive's text", it.data_type.sql()), "declare the column as STRING"));
        }
        let known = [ExternalTable::FIELD_DELIMITER, ExternalTable::NULL_TEXT];
        if let Some(other) = table.options.keys().find(|key| !known.contains(&key.as_str())) {
            return Err(unsupported(format!("the option {other} of Hive's text"), "say USING csv, with OPTIONS"));
        }
        let [delimiter, null] = known.map(|key| table.options.get(key).map(String::as_str));
        // Hive takes a number for the code of a byte, and otherwise the first character.
        let delimiter =
            delimiter.and_then(|it| it.parse().ok().map(i8::cast_unsigned).or(it.bytes().next())).unwrap_or(1);
        if !delimiter.is_ascii() {
            return Err(unsupported("a delimiter beyond ASCII in Hive's text", "say USING csv, with OPTIONS"));
        }
        let is_key = |it: &StructField| table.partition_by.iter().any(|key| key.eq_ignore_ascii_case(&it.name));
        let (keys, fields) = columns.into_iter().partition(is_key);
        Ok(Self { fields, keys, delimiter, null: null.unwrap_or("\\N") })
    }
}

/// Hive takes fewer spellings than a cast does, and cuts the fraction off a whole number.
fn parse_field(field: Expression, to: &SparkType) -> Expression {
    use SparkType::*;
    let spelling = match to {
        String => return field,
        Byte | Short | Integer | Long => r"^([+-]?\d+)(\.\d*)?$",
        Boolean => "(?i)^(true|false)$",
        Date => r"^(\d{4}-\d\d?-\d\d?)$",
        Timestamp | TimestampNtz => r"^(\d{4}-\d\d?-\d\d? \d+:\d+:[\d.]+)$",
        _ => "(.*)",
    };
    let child = Expression::call("regexp_extract", vec![field, text(spelling), Literal::Integer(1).into()]).into();
    Expression::Cast { child, data_type: to.clone(), is_try: true }
}

fn text(value: impl Into<String>) -> Expression {
    Literal::String(value.into()).into()
}
