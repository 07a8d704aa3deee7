//! Converts between DataFusion's errors and Shoal's.

mod diagnostics;

use std::error::Error as StdError;

use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use datafusion::common::DataFusionError;
use parquet::errors::ParquetError;
use shoal_types::{Error, ErrorCode};

pub use diagnostics::{parser_message, parser_stop, refuse_unknown_schemes, source_position};

/// Wraps a Shoal error so that it can pass through DataFusion.
pub fn external(error: Error) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

/// Converts an error raised during planning. A fault in the query becomes a user error.
pub fn planning_error(error: DataFusionError) -> Error {
    if let Some(error) = find_mesh_error(&error) {
        return error;
    }
    if let Some(what) = exhaustion_message(&error) {
        return Error::OutOfMemory { what };
    }
    match data_error(&error) {
        Some(what) => Error::BadData { object: "a table of the query".into(), what, hint: String::new() },
        None => diagnostics::query(&error, root(&error)),
    }
}

/// Converts an error raised while a task ran. `object` names the task's input, for data errors.
pub fn execution_error(error: DataFusionError, object: &str) -> Error {
    if let Some(RefusedInput(refusal)) = find_cause(&error) {
        return refusal.clone().reworded(format!("{object}: {refusal}"));
    }
    if let Some(error) = find_mesh_error(&error) {
        return error;
    }
    if let Some(what) = exhaustion_message(&error) {
        return Error::OutOfMemory { what };
    }
    if let Some(what) = data_error(&error) {
        let hint = "look at the object with: shoal get, or put it again".into();
        return Error::BadData { object: object.into(), what, hint };
    }
    match root(&error) {
        DataFusionError::ArrowError(error, _) if is_arithmetic_error(error) => arithmetic_error(error),
        DataFusionError::NotImplemented(what) if what.starts_with("COUNT DISTINCT with multiple") => {
            Error::not_supported(
                "count(DISTINCT …) of several columns is not supported",
                "count the rows of a subquery: SELECT count(*) FROM (SELECT DISTINCT a, b FROM …)",
            )
        }
        DataFusionError::Execution(what) => Error::invalid(diagnostics::plain(what), "").with_code(library_code(what)),
        DataFusionError::NotImplemented(what) => {
            Error::not_supported(diagnostics::plain(what), "write the query another way")
        }
        DataFusionError::IoError(error) if error.kind() == std::io::ErrorKind::StorageFull => {
            Error::OutOfMemory { what: "no room to spill".into() }
        }
        error => Error::bug(error.to_string()),
    }
}

/// Names the file in an error that its content has caused. Other errors keep their type, on which retries depend.
pub fn in_file(error: DataFusionError, name: &str) -> DataFusionError {
    let is_damage = find_mesh_error(&error).is_none() && data_error(&error).is_some();
    if is_damage || find_cause::<RefusedInput>(&error).is_some() {
        external(execution_error(error, name))
    } else {
        error
    }
}

/// A refusal by a reader that does not know the name of its file. [`execution_error`] adds that.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct RefusedInput(#[source] pub Error);

/// Finds a Shoal error in the chain of causes.
pub fn find_mesh_error(error: &DataFusionError) -> Option<Error> {
    find_cause::<Error>(error).cloned()
}

fn find_cause<T: StdError + 'static>(error: &DataFusionError) -> Option<&T> {
    let mut next: Option<&(dyn StdError + 'static)> = Some(error);
    // No real chain of causes is deeper than this.
    const DEPTH_MAX: usize = 64;
    for _ in 0..DEPTH_MAX {
        let at = next?;
        if let Some(found) = at.downcast_ref::<T>() {
            return Some(found);
        }
        next = if let Some(error) = at.downcast_ref::<DataFusionError>() {
            inner(error)
        } else if let Some(ArrowError::ExternalError(inner)) = at.downcast_ref::<ArrowError>() {
            Some(inner.as_ref())
        } else if let Some(ParquetError::External(inner)) = at.downcast_ref::<ParquetError>() {
            Some(inner.as_ref())
        } else if let Some(error) = at.downcast_ref::<std::io::Error>() {
            error.get_ref().map(|inner| inner as &(dyn StdError + 'static))
        } else {
            at.source()
        };
    }
    None
}

/// Returns the error that a DataFusion error wraps.
fn inner(error: &DataFusionError) -> Option<&(dyn StdError + 'static)> {
    match error {
        DataFusionError::ArrowError(inner, _) => Some(inner.as_ref()),
        DataFusionError::ParquetError(inner) => Some(inner.as_ref()),
        DataFusionError::ObjectStore(inner) => Some(inner.as_ref()),
        DataFusionError::IoError(inner) => Some(inner),
        DataFusionError::External(inner) => Some(inner.as_ref()),
        DataFusionError::Context(_, inner) | DataFusionError::Diagnostic(_, inner) => Some(inner.as_ref()),
        DataFusionError::Shared(inner) => Some(inner.as_ref()),
        DataFusionError::Collection(all) => all.first().map(|first| first as &(dyn StdError + 'static)),
        _ => None,
    }
}

/// Returns the innermost DataFusion error.
fn root(error: &DataFusionError) -> &DataFusionError {
    let mut at = error;
    while let Some(next) = inner(at).and_then(|inner| inner.downcast_ref::<DataFusionError>()) {
        at = next;
    }
    at
}

fn exhaustion_message(error: &DataFusionError) -> Option<String> {
    match root(error) {
        DataFusionError::ResourcesExhausted(what) => Some(first_line(what)),
        _ => None,
    }
}

/// Returns the message of an error caused by malformed data.
fn data_error(error: &DataFusionError) -> Option<String> {
    match root(error) {
        DataFusionError::ParquetError(error) => Some(error.to_string()),
        DataFusionError::ArrowError(error, _) => match error.as_ref() {
            ArrowError::CsvError(what)
            | ArrowError::JsonError(what)
            | ArrowError::ParquetError(what)
            | ArrowError::AvroError(what)
            | ArrowError::IpcError(what) => Some(what.clone()),
            _ => None,
        },
        _ => None,
    }
}

/// Whether the error comes from computing with a value, as a cast does.
fn is_arithmetic_error(error: &ArrowError) -> bool {
    matches!(
        error,
        ArrowError::CastError(_)
            | ArrowError::DivideByZero
            | ArrowError::ArithmeticOverflow(_)
            | ArrowError::ParseError(_)
            | ArrowError::InvalidArgumentError(_)
            | ArrowError::ComputeError(_)
            | ArrowError::OffsetOverflowError(_)
    )
}

/// Converts an arithmetic or cast error to a user error with a hint.
fn arithmetic_error(error: &ArrowError) -> Error {
    match error {
        ArrowError::DivideByZero => {
            Error::invalid("division by zero", "nullif(…, 0) as the divisor gives NULL instead")
                .with_code(ErrorCode::DivisionByZero)
        }
        ArrowError::ArithmeticOverflow(what) => {
            let what = what.trim_start_matches("Overflow happened on: ");
            let hint = "cast one side first, as: cast(… AS DECIMAL(38, 0)); one with a fraction as DOUBLE";
            Error::invalid(format!("a result is too large for its type: {what}"), hint).with_code(ErrorCode::Overflow)
        }
        error => {
            let message = error.to_string();
            match diagnostics::cast_error(&message) {
                Some(error) => error.with_hint("try_cast gives NULL for what is none"),
                None => {
                    let hint = "a value does not fit; try_cast, nullif or a filter may help";
                    Error::invalid(diagnostics::plain(&message), hint).with_code(library_code(&message))
                }
            }
        }
    }
}

/// Returns the code for a string that is not a value of the type `to`.
pub fn invalid_text_code(to: &DataType) -> ErrorCode {
    if to.is_temporal() { ErrorCode::InvalidTime } else { ErrorCode::InvalidText }
}

/// Returns the code of a message of sqlparser.
pub fn parser_code(message: &str) -> Option<ErrorCode> {
    let is_syntax = ["Expected", "expected ", "Unterminated"].iter().any(|start| message.starts_with(start));
    if is_syntax { Some(ErrorCode::Syntax) } else { unsupported_code(message) }
}

/// Returns the code of a message of DataFusion or Arrow, whose errors have none. Shoal's own errors pass through
/// these libraries as [`external`] ones, and keep their codes.
fn library_code(message: &str) -> Option<ErrorCode> {
    code_by_start(message).or_else(|| {
        let is_mismatch = first_line(message).contains("No function matches the given name and argument types '");
        if is_mismatch { Some(ErrorCode::UndefinedFunction) } else { unsupported_code(message) }
    })
}

/// Recognizes the libraries' messages that go on with a user's value, which may contain any words.
fn code_by_start(message: &str) -> Option<ErrorCode> {
    const STARTS: [(&str, ErrorCode); 6] = [
        ("cannot take square root", ErrorCode::NegativeRoot),
        ("Regular expression did not compile", ErrorCode::InvalidPattern),
        ("regex parse error", ErrorCode::InvalidPattern),
        ("Error parsing timestamp", ErrorCode::InvalidTime),
        ("Invalid input syntax for type interval", ErrorCode::InvalidTime),
        ("Can't cast value", ErrorCode::OutOfRange),
    ];
    let message = diagnostics::without_prefixes(message);
    let message = message.strip_prefix("Compute error: ").unwrap_or(message);
    STARTS.iter().find(|(start, _)| message.starts_with(start)).map(|(_, code)| *code)
}

fn unsupported_code(message: &str) -> Option<ErrorCode> {
    says(message, "not supported").then_some(ErrorCode::NotSupported)
}

/// Whether a library's message has these words outside its quotes. Anything between the first quote and the last
/// may be a user's text.
fn says(message: &str, words: &str) -> bool {
    let mut parts = message.split(['\'', '"', '`']);
    [parts.next(), parts.next_back()].into_iter().flatten().any(|part| part.contains(words))
}

fn first_line(text: &str) -> String {
    text.lines().next().unwrap_or_default().trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use shoal_types::{JobId, OutputId, PeerId, StageId, TaskId};

    use super::*;

    fn lost() -> Error {
        let task = TaskId { job: JobId::from_bytes([1; 10]), stage: StageId(0), partition: 3 };
        Error::OutputLost { output: OutputId { task, attempt: 0 }, holder: PeerId::from_bytes([2; 32]) }
    }

    #[test]
    fn a_mesh_error_is_found_again_under_every_wrapping() {
        let arrow = ArrowError::ExternalError(Box::new(lost()));
        let wrapped = DataFusionError::Shared(Arc::new(DataFusionError::Context(
            "joining".into(),
            Box::new(DataFusionError::ArrowError(Box::new(arrow), None)),
        )));
        assert_eq!(execution_error(wrapped, "x"), lost());
        let parquet = ParquetError::External(Box::new(external(lost())));
        assert_eq!(execution_error(DataFusionError::ParquetError(Box::new(parquet)), "x"), lost());
        let store = object_store::Error::Generic { store: "shoal", source: Box::new(lost()) };
        assert_eq!(execution_error(DataFusionError::ObjectStore(Box::new(store)), "x"), lost());
        let io = std::io::Error::other(external(lost()));
        assert_eq!(execution_error(DataFusionError::IoError(io), "x"), lost());
    }

    #[test]
    fn a_division_by_zero_is_the_users_and_a_broken_invariant_ours() {
        let zero = DataFusionError::ArrowError(Box::new(ArrowError::DivideByZero), None);
        assert!(matches!(execution_error(zero, "x"), Error::Invalid { .. }));
        assert!(matches!(execution_error(DataFusionError::Internal("odd".into()), "x"), Error::Bug { .. }));
    }

    #[test]
    fn a_value_in_a_message_of_a_library_does_not_decide_the_code() {
        let cast = |what: String| DataFusionError::from(ArrowError::CastError(what));
        for value in ["not supported", "it's not supported", "outer reference", "Invalid function 'f'"] {
            let check = |make: &dyn Fn() -> DataFusionError, code| {
                assert_eq!(execution_error(make(), "x").code(), code, "{}", make());
                assert_eq!(planning_error(make()).code(), code, "{}", make());
            };
            check(
                &|| cast(format!("Cannot cast string '{value}' to value of Int32 type")),
                Some(ErrorCode::InvalidText),
            );
            check(
                &|| cast(format!("Cannot cast string '{value}' to value of Date32 type")),
                Some(ErrorCode::InvalidTime),
            );
            check(&|| cast(format!("Error parsing timestamp from '{value}': too short")), Some(ErrorCode::InvalidTime));
            check(&|| DataFusionError::Execution(format!("Unknown unit '{value}'")), None);
            check(&|| external(Error::task_failed(value, "")), Some(ErrorCode::TaskFailed));
        }
        let refusal = cast("Casting from Date32 to Boolean not supported".into());
        assert!(execution_error(refusal, "x").is(ErrorCode::NotSupported));
    }
}
