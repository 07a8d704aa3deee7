//! Which exception, and which SQLSTATE, Spark has for a class of errors.

use shoal_types::{Error, ErrorCode};

use self::Exception::*;

#[derive(Clone, Copy)]
pub(super) enum Exception {
    Analysis,
    Parse,
    Arithmetic,
    NumberFormat,
    DateTime,
    ArrayIndex,
    IllegalArgument,
    NoSuchElement,
    Runtime,
    Python,
    Streaming,
    Concurrent,
    Invariant,
    Spark,
}

/// Classes without their subclasses. All others are errors of analysis.
const CLASSES: &[(&str, Exception, &str)] = &[
    ("AMBIGUOUS_REFERENCE", Analysis, "42704"),
    ("ARITHMETIC_OVERFLOW", Arithmetic, "22003"),
    ("BINARY_ARITHMETIC_OVERFLOW", Arithmetic, "22003"),
    ("CANNOT_DECODE_URL", IllegalArgument, "22546"),
    ("CANNOT_PARSE_INTERVAL", IllegalArgument, "22006"),
    ("CANNOT_PARSE_TIMESTAMP", DateTime, "22007"),
    ("CAST_INVALID_INPUT", NumberFormat, "22018"),
    ("CAST_OVERFLOW", Arithmetic, "22003"),
    ("CAST_OVERFLOW_IN_TABLE_INSERT", Arithmetic, "22003"),
    ("COLLECTION_SIZE_LIMIT_EXCEEDED", Runtime, "54000"),
    ("COMPARATOR_RETURNS_NULL", Spark, "22004"),
    ("CONVERSION_INVALID_INPUT", IllegalArgument, "22018"),
    ("DATATYPE_MISMATCH", Analysis, "42K09"),
    ("DATATYPE_MISSING_SIZE", Parse, "42K01"),
    ("DATETIME_FIELD_OUT_OF_BOUNDS", DateTime, "22023"),
    ("DATETIME_OVERFLOW", Arithmetic, "22008"),
    ("DECIMAL_PRECISION_EXCEEDS_MAX_PRECISION", Arithmetic, "22003"),
    ("DELTA_CONCURRENT_APPEND", Concurrent, "2D521"),
    ("DELTA_EXCEED_CHAR_VARCHAR_LIMIT", Invariant, "22001"),
    ("DELTA_NOT_NULL_CONSTRAINT_VIOLATED", Invariant, "23502"),
    ("DELTA_VACUUM_RETENTION_PERIOD_TOO_SHORT", IllegalArgument, "22003"),
    ("DELTA_VIOLATE_CONSTRAINT_WITH_VALUES", Invariant, "23001"),
    ("DIVIDE_BY_ZERO", Arithmetic, "22012"),
    ("DUPLICATED_CTE_NAMES", Parse, "42602"),
    ("DUPLICATED_MAP_KEY", Runtime, "23505"),
    ("EXCEED_LIMIT_LENGTH", Runtime, "54006"),
    ("FAILED_READ_FILE", Spark, "KD001"),
    ("HLL_INVALID_INPUT_SKETCH_BUFFER", Runtime, "22546"),
    ("HLL_INVALID_LG_K", Runtime, "22546"),
    ("HLL_UNION_DIFFERENT_LG_K", Runtime, "22000"),
    ("ILLEGAL_DAY_OF_WEEK", IllegalArgument, "22009"),
    ("INTERNAL_ERROR", Spark, "XX000"),
    ("INTERVAL_ARITHMETIC_OVERFLOW", Arithmetic, "22015"),
    ("INTERVAL_DIVIDED_BY_ZERO", Arithmetic, "22012"),
    ("INVALID_ARRAY_INDEX", ArrayIndex, "22003"),
    ("INVALID_ARRAY_INDEX_IN_ELEMENT_AT", ArrayIndex, "22003"),
    ("INVALID_CONF_VALUE", IllegalArgument, "22022"),
    ("INVALID_CURSOR", Spark, "HY109"),
    ("INVALID_DATETIME_PATTERN", Runtime, "22007"),
    ("INVALID_FRACTION_OF_SECOND", DateTime, "22023"),
    ("INVALID_HANDLE", Spark, "HY000"),
    ("INVALID_INDEX_OF_ZERO", Runtime, "22003"),
    ("INVALID_INTERVAL_WITH_MICROSECONDS_ADDITION", IllegalArgument, "22006"),
    ("INVALID_NUMERIC_LITERAL_RANGE", Parse, "22003"),
    ("INVALID_PARAMETER_VALUE", Runtime, "22023"),
    ("INVALID_SET_SYNTAX", Parse, "42000"),
    ("INVALID_SQL_SYNTAX", Parse, "42000"),
    ("INVALID_TIMEZONE", DateTime, "22009"),
    ("INVALID_TYPED_LITERAL", Parse, "42604"),
    ("INVALID_URL", IllegalArgument, "22P02"),
    ("INVALID_UTF8_STRING", IllegalArgument, "22029"),
    ("MALFORMED_CHARACTER_CODING", Runtime, "22000"),
    ("MALFORMED_RECORD_IN_PARSING", Spark, "22023"),
    ("MISSING_AGGREGATION", Analysis, "42803"),
    ("NEGATIVE_VALUES_IN_FREQUENCY_EXPRESSION", IllegalArgument, "22003"),
    ("NOT_NULL_ASSERT_VIOLATION", Runtime, "42000"),
    ("NULL_MAP_KEY", Runtime, "2200E"),
    ("NUMERIC_VALUE_OUT_OF_RANGE", Arithmetic, "22003"),
    ("OPERATION_CANCELED", Spark, "HY008"),
    ("PARSE_EMPTY_STATEMENT", Parse, "42617"),
    ("PARSE_SYNTAX_ERROR", Parse, "42601"),
    ("PATH_ALREADY_EXISTS", Analysis, "42K04"),
    ("PATH_NOT_FOUND", Analysis, "42K03"),
    ("PYTHON_EXCEPTION", Python, "38000"),
    ("REMAINDER_BY_ZERO", Arithmetic, "22012"),
    ("SCALAR_SUBQUERY_TOO_MANY_ROWS", Spark, "21000"),
    ("SCHEMA_ALREADY_EXISTS", Analysis, "42P06"),
    ("SCHEMA_NOT_EMPTY", Analysis, "2BP01"),
    ("SCHEMA_NOT_FOUND", Analysis, "42704"),
    ("SQL_CONF_NOT_FOUND", NoSuchElement, "42K0I"),
    ("STREAM_FAILED", Streaming, "XXKST"),
    ("TABLE_OR_VIEW_ALREADY_EXISTS", Analysis, "42P07"),
    ("TABLE_OR_VIEW_NOT_FOUND", Analysis, "42P01"),
    ("TEMP_TABLE_OR_VIEW_ALREADY_EXISTS", Analysis, "42P07"),
    ("TRAILING_COMMA_IN_SELECT", Parse, "42601"),
    ("UNRESOLVED_COLUMN", Analysis, "42703"),
    ("UNRESOLVED_ROUTINE", Analysis, "42883"),
    ("UNSUPPORTED_DATATYPE", Parse, "0A000"),
    ("UNSUPPORTED_FEATURE", Analysis, "0A000"),
    ("USER_RAISED_EXCEPTION", Runtime, "P0001"),
    ("WRONG_NUM_ARGS", Analysis, "42605"),
    ("_LEGACY_ERROR_TEMP_2048", IllegalArgument, "22023"),
    ("_LEGACY_ERROR_TEMP_2128", Runtime, "22023"),
    ("_LEGACY_ERROR_TEMP_3242", IllegalArgument, "22023"),
    ("_LEGACY_ERROR_TEMP_3243", IllegalArgument, "22023"),
];

/// Marks an error that Spark raises as a bare `IllegalArgumentException`. It reaches clients without an error class.
pub(super) const ILLEGAL_ARGUMENT: &str = "ILLEGAL_ARGUMENT";

impl Exception {
    /// The names of the JVM's classes, the most specific first. A client takes the first that it knows.
    pub(super) fn hierarchy(self) -> &'static [&'static str] {
        const ANALYSIS: &str = "org.apache.spark.sql.AnalysisException";
        match self {
            Analysis => &[ANALYSIS],
            Parse => &["org.apache.spark.sql.catalyst.parser.ParseException", ANALYSIS],
            Arithmetic => &["org.apache.spark.SparkArithmeticException", "java.lang.ArithmeticException"],
            NumberFormat => &["org.apache.spark.SparkNumberFormatException", "java.lang.NumberFormatException"],
            DateTime => &["org.apache.spark.SparkDateTimeException", "java.time.DateTimeException"],
            ArrayIndex => {
                &["org.apache.spark.SparkArrayIndexOutOfBoundsException", "java.lang.ArrayIndexOutOfBoundsException"]
            }
            IllegalArgument => {
                &["org.apache.spark.SparkIllegalArgumentException", "java.lang.IllegalArgumentException"]
            }
            NoSuchElement => &["org.apache.spark.SparkNoSuchElementException", "java.util.NoSuchElementException"],
            Runtime => &["org.apache.spark.SparkRuntimeException"],
            Python => &["org.apache.spark.api.python.PythonException", "org.apache.spark.SparkException"],
            Streaming => &["org.apache.spark.sql.streaming.StreamingQueryException"],
            Concurrent => &[
                "io.delta.exceptions.ConcurrentAppendException",
                "io.delta.exceptions.DeltaConcurrentModificationException",
                "org.apache.spark.SparkException",
            ],
            Invariant => &[
                "org.apache.spark.sql.delta.schema.DeltaInvariantViolationException",
                "org.apache.spark.SparkRuntimeException",
            ],
            Spark => &["org.apache.spark.SparkException"],
        }
    }
}

pub(super) fn exception_of(class: Option<&str>, message: &str, error: &Error) -> (Exception, Option<&'static str>) {
    let main = class.and_then(|class| class.split('.').next());
    let is_to_datetime = || ["DATE", "TIME"].iter().any(|name| message.contains(&format!("cast to \"{name}")));
    match CLASSES.iter().find(|(name, ..)| Some(*name) == main) {
        Some(("CAST_INVALID_INPUT", _, state)) if is_to_datetime() => (DateTime, Some(state)),
        Some(("CAST_INVALID_INPUT", _, state)) if message.contains("cast to \"BOOLEAN") => (Runtime, Some(state)),
        None if class == Some(ILLEGAL_ARGUMENT) => (IllegalArgument, None),
        Some((_, exception, state)) => (*exception, Some(state)),
        None if class.is_some() || matches!(error, Error::Invalid { .. } | Error::NotFound { .. }) => (Analysis, None),
        None => (Spark, None),
    }
}

/// Returns Spark's class for an error that the engine raises by itself.
pub(super) fn of_engine_error(error: &Error) -> Option<&'static str> {
    Some(match error {
        Error::Invalid { code, .. } | Error::NotFound { code, .. } => return code.and_then(of_code),
        Error::Conflict { .. } if !error.is_in_doubt() => "DELTA_CONCURRENT_APPEND",
        Error::BadData { .. } | Error::WrongGuess { .. } => "FAILED_READ_FILE.NO_HINT",
        Error::Cancelled => "OPERATION_CANCELED",
        Error::Bug { .. } => "INTERNAL_ERROR",
        _ => return None,
    })
}

fn of_code(code: ErrorCode) -> Option<&'static str> {
    Some(match code {
        ErrorCode::Overflow => "ARITHMETIC_OVERFLOW",
        ErrorCode::DivisionByZero => "DIVIDE_BY_ZERO",
        ErrorCode::SeveralRows => "SCALAR_SUBQUERY_TOO_MANY_ROWS",
        ErrorCode::SeveralMatches => "DELTA_MULTIPLE_SOURCE_ROW_MATCHING_TARGET_ROW_IN_MERGE",
        ErrorCode::NullViolation => "DELTA_NOT_NULL_CONSTRAINT_VIOLATED",
        ErrorCode::CheckViolation => "DELTA_VIOLATE_CONSTRAINT_WITH_VALUES",
        ErrorCode::TooLong => "DELTA_EXCEED_CHAR_VARCHAR_LIMIT",
        ErrorCode::UndefinedSchema => "SCHEMA_NOT_FOUND",
        ErrorCode::UndefinedTable => "TABLE_OR_VIEW_NOT_FOUND",
        ErrorCode::UndefinedFile => "PATH_NOT_FOUND",
        _ => return None,
    })
}
