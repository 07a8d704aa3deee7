//! PostgreSQL's types, and the one that stands for each Arrow type.

use arrow::datatypes::{DataType, Field};

/// The key, in a field's metadata, of the name of a type that Arrow lacks: `oid` on integers; `name`, `char`,
/// `varchar`, `json` or `jsonb` on text; `int2vector` or `oidvector` on lists.
pub const TYPE_KEY: &str = "shoal.postgres_type";

/// The key under which Delta tables keep `varchar(n)` and `char(n)`.
const DECLARED_TEXT_KEY: &str = "__CHAR_VARCHAR_TYPE_STRING";

/// PostgreSQL adds the length of a value's header to each type modifier.
const HEADER_BYTES: i32 = 4;

/// A built-in type of PostgreSQL that is no array.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PgType {
    pub oid: u32,
    /// The OID of its arrays, or 0.
    pub array_oid: u32,
    /// Its name in `pg_type`: `int4`.
    pub name: &'static str,
    /// Its name in SQL: `integer`.
    pub sql_name: &'static str,
    /// The bytes of a value; negative if they vary.
    pub length: i16,
    pub category: char,
    /// The function that reads its binary form. ADBC knows types by it.
    pub receive: &'static str,
}

macro_rules! types {
    ($($constant:ident = $facts:expr;)*) => {
        impl PgType {
            $(pub const $constant: Self = {
                let (oid, array_oid, name, sql_name, length, category, receive) = $facts;
                Self { oid, array_oid, name, sql_name, length, category, receive }
            };)*
        }

        /// All known types, by OID.
        pub const TYPES: &[PgType] = &[$(PgType::$constant),*];
    };
}

types! {
    BOOL = (16, 1000, "bool", "boolean", 1, 'B', "boolrecv");
    BYTEA = (17, 1001, "bytea", "bytea", -1, 'U', "bytearecv");
    CHAR = (18, 1002, "char", "\"char\"", 1, 'Z', "charrecv");
    NAME = (19, 1003, "name", "name", 64, 'S', "namerecv");
    INT8 = (20, 1016, "int8", "bigint", 8, 'N', "int8recv");
    INT2 = (21, 1005, "int2", "smallint", 2, 'N', "int2recv");
    INT2VECTOR = (22, 1006, "int2vector", "int2vector", -1, 'A', "int2vectorrecv");
    INT4 = (23, 1007, "int4", "integer", 4, 'N', "int4recv");
    REGPROC = (24, 1008, "regproc", "regproc", 4, 'N', "regprocrecv");
    TEXT = (25, 1009, "text", "text", -1, 'S', "textrecv");
    OID = (26, 1028, "oid", "oid", 4, 'N', "oidrecv");
    OIDVECTOR = (30, 1013, "oidvector", "oidvector", -1, 'A', "oidvectorrecv");
    JSON = (114, 199, "json", "json", -1, 'U', "json_recv");
    FLOAT4 = (700, 1021, "float4", "real", 4, 'N', "float4recv");
    FLOAT8 = (701, 1022, "float8", "double precision", 8, 'N', "float8recv");
    UNKNOWN = (705, 0, "unknown", "unknown", -2, 'X', "unknownrecv");
    BPCHAR = (1042, 1014, "bpchar", "character", -1, 'S', "bpcharrecv");
    VARCHAR = (1043, 1015, "varchar", "character varying", -1, 'S', "varcharrecv");
    DATE = (1082, 1182, "date", "date", 4, 'D', "date_recv");
    TIME = (1083, 1183, "time", "time without time zone", 8, 'D', "time_recv");
    TIMESTAMP = (1114, 1115, "timestamp", "timestamp without time zone", 8, 'D', "timestamp_recv");
    TIMESTAMPTZ = (1184, 1185, "timestamptz", "timestamp with time zone", 8, 'D', "timestamptz_recv");
    INTERVAL = (1186, 1187, "interval", "interval", 16, 'T', "interval_recv");
    NUMERIC = (1700, 1231, "numeric", "numeric", -1, 'N', "numeric_recv");
    REGCLASS = (2205, 2210, "regclass", "regclass", 4, 'N', "regclassrecv");
    REGTYPE = (2206, 2211, "regtype", "regtype", 4, 'N', "regtyperecv");
    RECORD = (2249, 2287, "record", "record", -1, 'P', "record_recv");
    VOID = (2278, 0, "void", "void", 4, 'P', "void_recv");
    UUID = (2950, 2951, "uuid", "uuid", 16, 'U', "uuid_recv");
    JSONB = (3802, 3807, "jsonb", "jsonb", -1, 'U', "jsonb_recv");
    REGNAMESPACE = (4089, 4090, "regnamespace", "regnamespace", 4, 'N', "regnamespacerecv");
    REGROLE = (4096, 4097, "regrole", "regrole", 4, 'N', "regrolerecv");
}

/// The type of a column or a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ColumnType {
    /// The type itself, or that of an array's elements.
    pub base: PgType,
    pub is_array: bool,
    /// The encoded length, or precision and scale; -1 without them.
    pub typmod: i32,
}

impl From<PgType> for ColumnType {
    fn from(base: PgType) -> Self {
        Self { base, is_array: false, typmod: -1 }
    }
}

impl ColumnType {
    pub fn of_field(field: &Field) -> Self {
        let plain = Self::of_arrow(field.data_type());
        if plain.base == PgType::TEXT
            && let Some(length) = declared_length(field)
        {
            return Self { is_array: plain.is_array, ..Self::varchar(length) };
        }
        // Metadata may outlive a cast, so it counts only where it fits the values.
        let base = match (plain.base.name, field.metadata().get(TYPE_KEY).map(String::as_str)) {
            ("int2", Some("int2vector")) if plain.is_array => return PgType::INT2VECTOR.into(),
            ("int8", Some("oidvector")) if plain.is_array => return PgType::OIDVECTOR.into(),
            ("int4" | "int8", Some("oid")) => PgType::OID,
            ("text", Some("name")) => PgType::NAME,
            ("text", Some("char")) => PgType::CHAR,
            ("text", Some("varchar")) => PgType::VARCHAR,
            ("text", Some("json")) => PgType::JSON,
            ("text", Some("jsonb")) => PgType::JSONB,
            _ => plain.base,
        };
        Self { base, ..plain }
    }

    /// Structs, maps and nested lists are `jsonb`. An unsigned integer gets the next wider type.
    pub fn of_arrow(data_type: &DataType) -> Self {
        use DataType::*;
        Self::from(match data_type {
            Boolean => PgType::BOOL,
            Int8 | Int16 | UInt8 => PgType::INT2,
            Int32 | UInt16 => PgType::INT4,
            Int64 | UInt32 => PgType::INT8,
            UInt64 => return Self::numeric(20, 0),
            Float16 | Float32 => PgType::FLOAT4,
            Float64 => PgType::FLOAT8,
            Decimal32(p, s) | Decimal64(p, s) | Decimal128(p, s) | Decimal256(p, s) => return Self::numeric(*p, *s),
            Null | Utf8 | LargeUtf8 | Utf8View => PgType::TEXT,
            Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => PgType::BYTEA,
            Date32 | Date64 => PgType::DATE,
            Time32(_) | Time64(_) => PgType::TIME,
            Timestamp(_, None) => PgType::TIMESTAMP,
            Timestamp(_, Some(_)) => PgType::TIMESTAMPTZ,
            Duration(_) | Interval(_) => PgType::INTERVAL,
            Dictionary(_, values) => return Self::of_arrow(values),
            RunEndEncoded(_, values) => return Self::of_field(values),
            List(item) | LargeList(item) | ListView(item) | LargeListView(item) | FixedSizeList(item, _) => {
                match item.data_type().is_nested() {
                    true => PgType::JSONB,
                    false => return Self { is_array: true, ..Self::of_field(item) },
                }
            }
            Struct(_) | Map(..) | Union(..) => PgType::JSONB,
        })
    }

    pub fn of_oid(oid: u32) -> Option<Self> {
        let base = *TYPES.iter().find(|it| oid != 0 && (it.oid == oid || it.array_oid == oid))?;
        Some(Self { base, is_array: base.oid != oid, typmod: -1 })
    }

    /// Finds a type by a name such as `INT`, `pg_catalog.oid[]` or `varchar(5)`. It leaves out the modifier.
    pub fn named(name: &str) -> Option<Self> {
        let name = name.to_lowercase().split(['(', ')']).step_by(2).collect::<String>();
        let name = name.trim().trim_start_matches("pg_catalog.");
        let element = name.strip_suffix("[]").or(name.strip_prefix('_'));
        let name = match element.unwrap_or(name) {
            "int" => "int4",
            "float" | "double" => "float8",
            "decimal" => "numeric",
            "char" => "bpchar",
            other => other.trim_matches('"'),
        };
        let base = *TYPES.iter().find(|it| it.name == name || it.sql_name == name)?;
        Some(Self { base, is_array: element.is_some(), typmod: -1 })
    }

    pub fn varchar(length: u32) -> Self {
        Self { typmod: HEADER_BYTES.saturating_add_unsigned(length), ..PgType::VARCHAR.into() }
    }

    fn numeric(precision: u8, scale: i8) -> Self {
        let typmod = ((i32::from(precision) << 16) | (i32::from(scale) & 0x7ff)) + HEADER_BYTES;
        Self { typmod, ..PgType::NUMERIC.into() }
    }

    /// Returns the array that holds the values of an `int2vector` or `oidvector`, and any other type as it is.
    #[must_use]
    pub fn without_vector(self) -> Self {
        match self.base {
            PgType::INT2VECTOR if !self.is_array => Self { base: PgType::INT2, is_array: true, ..self },
            PgType::OIDVECTOR if !self.is_array => Self { base: PgType::OID, is_array: true, ..self },
            _ => self,
        }
    }

    pub fn oid(&self) -> u32 {
        if self.is_array { self.base.array_oid } else { self.base.oid }
    }

    pub fn length(&self) -> i16 {
        if self.is_array { -1 } else { self.base.length }
    }

    /// Its name in `pg_type`.
    pub fn name(&self) -> String {
        format!("{}{}", if self.is_array { "_" } else { "" }, self.base.name)
    }

    /// The `n` of `varchar(n)`.
    pub fn characters_max(&self) -> Option<i32> {
        (self.base.category == 'S' && self.typmod >= HEADER_BYTES).then(|| self.typmod - HEADER_BYTES)
    }

    /// The `p` and `s` of `numeric(p, s)`.
    pub fn precision_and_scale(&self) -> Option<(i32, i32)> {
        let bits = (self.base == PgType::NUMERIC && self.typmod >= HEADER_BYTES).then(|| self.typmod - HEADER_BYTES)?;
        Some((bits >> 16, ((bits & 0x7ff) ^ 0x400) - 0x400))
    }
}

/// Writes the type as `format_type` does.
impl std::fmt::Display for ColumnType {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(self.base.sql_name)?;
        if let Some(length) = self.characters_max() {
            write!(out, "({length})")?;
        }
        if let Some((precision, scale)) = self.precision_and_scale() {
            write!(out, "({precision},{scale})")?;
        }
        out.write_str(if self.is_array { "[]" } else { "" })
    }
}

fn declared_length(field: &Field) -> Option<u32> {
    field.metadata().get(DECLARED_TEXT_KEY)?.split(['(', ')']).nth(1)?.parse().ok()
}
