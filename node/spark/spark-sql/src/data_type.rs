//! Types and columns as SQL writes them.

use shoal_spark_plan::{SparkType, StructField, spark_error, unsupported};
use shoal_types::Result;
use shoal_types::limits::TYPE_DEPTH_MAX;

use crate::interval::FIELDS;
use crate::parser::SqlParser;
use crate::token::TokenKind;

/// The levels of the deepest column, with the struct of a schema around it and the simple type within it.
const LEVELS_MAX: usize = TYPE_DEPTH_MAX + 2;

impl SqlParser<'_> {
    /// Parses `array<int>` or `id int, name string`.
    pub(crate) fn type_or_columns(&mut self) -> Result<SparkType> {
        let is_interval = self.sees("INTERVAL") && self.peek(1).is_any(&FIELDS);
        let is_time = self.sees("TIMESTAMP WITH") || self.sees("TIMESTAMP WITHOUT") || self.sees("TIME WITHOUT");
        let has_name = self.peek(1).is(":") || self.peek(1).is_name() && !self.peek(1).is("COLLATE");
        if has_name && !is_interval && !is_time {
            self.list(Self::column).map(SparkType::Struct)
        } else {
            self.data_type()
        }
    }

    pub(crate) fn data_type(&mut self) -> Result<SparkType> {
        self.type_within(LEVELS_MAX)
    }

    /// Parses `name [:] type [NOT NULL] [COMMENT 'text']`.
    pub(crate) fn column(&mut self) -> Result<StructField> {
        self.field_within(LEVELS_MAX)
    }

    fn field_within(&mut self, levels: usize) -> Result<StructField> {
        let name = self.identifier()?;
        self.eat(":");
        let mut field = StructField::new(name, self.type_within(levels)?);
        loop {
            if self.eat("NOT NULL") {
                field.is_nullable = false;
            } else if let Some(comment) = self.after("COMMENT", Self::string)? {
                field.metadata = Some(serde_json::json!({ "comment": comment }).to_string());
            } else if let Some(clause) = self.eat_any(&["DEFAULT", "GENERATED", "PRIMARY KEY", "UNIQUE", "CHECK"]) {
                return Err(unsupported(format!("{clause} in the definition of a column"), ""));
            } else {
                return Ok(field);
            }
        }
    }

    fn type_within(&mut self, levels: usize) -> Result<SparkType> {
        let Some(levels) = levels.checked_sub(1) else {
            return Err(spark_error("PLAN_TOO_LARGE", format!("A type nests more than {TYPE_DEPTH_MAX} levels deep.")));
        };
        let Some(kind) = self.eat_any(&["ARRAY <", "MAP <", "STRUCT <>", "STRUCT <"]) else {
            return self.simple_type();
        };
        let data_type = match kind {
            "ARRAY <" => SparkType::array(self.type_within(levels)?),
            "MAP <" => {
                let key = self.type_within(levels)?;
                self.expect(",")?;
                SparkType::map(key, self.type_within(levels)?)
            }
            "STRUCT <>" => return Ok(SparkType::Struct(Vec::new())),
            _ if self.sees(">") => SparkType::Struct(Vec::new()),
            _ => SparkType::Struct(self.list(|parser| parser.field_within(levels))?),
        };
        self.expect(">")?;
        Ok(data_type)
    }

    fn simple_type(&mut self) -> Result<SparkType> {
        if self.peek(0).kind != TokenKind::Word {
            return Err(self.expected("a type"));
        }
        let name = self.advance().text.to_uppercase();
        let sizes = if self.sees("(") { self.bracketed_list(Self::type_size)? } else { Vec::new() };
        let data_type = match (name.as_str(), sizes.as_slice()) {
            ("VOID", []) => SparkType::Null,
            ("BOOLEAN", []) => SparkType::Boolean,
            ("TINYINT" | "BYTE", []) => SparkType::Byte,
            ("SMALLINT" | "SHORT", []) => SparkType::Short,
            ("INT" | "INTEGER", []) => SparkType::Integer,
            ("BIGINT" | "LONG", []) => SparkType::Long,
            ("FLOAT" | "REAL", []) => SparkType::Float,
            ("DOUBLE", []) => SparkType::Double,
            ("DECIMAL" | "DEC" | "NUMERIC", []) => decimal(10, 0)?,
            ("DECIMAL" | "DEC" | "NUMERIC", [precision]) => decimal(*precision, 0)?,
            ("DECIMAL" | "DEC" | "NUMERIC", [precision, scale]) => decimal(*precision, *scale)?,
            ("STRING", []) | ("CHAR" | "CHARACTER" | "VARCHAR", [_]) => SparkType::String,
            ("BINARY", []) => SparkType::Binary,
            ("DATE", []) => SparkType::Date,
            ("TIMESTAMP", []) if self.eat("WITHOUT TIME ZONE") => SparkType::TimestampNtz,
            ("TIMESTAMP", []) if self.eat("WITH LOCAL TIME ZONE") => SparkType::Timestamp,
            ("TIMESTAMP" | "TIMESTAMP_LTZ", []) => SparkType::Timestamp,
            ("TIMESTAMP_NTZ", []) => SparkType::TimestampNtz,
            ("TIME", [] | [6]) => {
                self.eat("WITHOUT TIME ZONE");
                SparkType::Time
            }
            ("INTERVAL", []) => self.interval_type()?,
            ("TIME", [_]) => return Err(unsupported("TIME with another precision than 6", "")),
            ("VARIANT" | "GEOMETRY" | "GEOGRAPHY", _) => return Err(unsupported(format!("the type {name}"), "")),
            ("CHAR" | "CHARACTER" | "VARCHAR", []) => {
                let what = format!("DataType \"{name}\" requires a length parameter, for example \"{name}\"(10).");
                return Err(self.error("DATATYPE_MISSING_SIZE", &what));
            }
            ("ARRAY" | "MAP" | "STRUCT", []) => {
                let what = format!("The definition of \"{name}\" type is incomplete. Give its parts within < and >.");
                return Err(self.error(&format!("INCOMPLETE_TYPE_DEFINITION.{name}"), &what));
            }
            _ => return Err(self.error("UNSUPPORTED_DATATYPE", &format!("Unsupported data type \"{name}\"."))),
        };
        if self.eat("COLLATE") && !self.eat("UTF8_BINARY") {
            return Err(unsupported("collations", "compare lower(text) instead"));
        }
        Ok(data_type)
    }

    fn type_size(&mut self) -> Result<u32> {
        let size = self.peek(0).text.parse().map_err(|_| self.expected("a whole number"))?;
        self.advance();
        Ok(size)
    }
}

fn decimal(precision: u32, scale: u32) -> Result<SparkType> {
    let most = SparkType::PRECISION_MAX;
    if precision > most.into() {
        let what = format!("Decimal precision {precision} exceeds max precision {most}.");
        return Err(spark_error("DECIMAL_PRECISION_EXCEEDS_MAX_PRECISION", what));
    }
    if scale > precision {
        let what = format!("Decimal scale ({scale}) cannot be greater than precision ({precision}).");
        return Err(spark_error("DECIMAL_SCALE_EXCEEDS_PRECISION", what));
    }
    if precision == 0 {
        let what = format!("Unsupported data type \"DECIMAL({precision},{scale})\": its precision is too small.");
        return Err(spark_error("UNSUPPORTED_DATATYPE", what));
    }
    Ok(SparkType::Decimal { precision: precision as u8, scale: scale as i8 })
}
