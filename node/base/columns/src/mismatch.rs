//! Why a Rust value and a column do not fit.

use std::fmt::{self, Display};

#[derive(Debug)]
pub struct Mismatch(Box<Cause>);

#[derive(Debug, Default)]
struct Cause {
    /// The names of the column and its fields, the innermost first.
    path: Vec<String>,
    message: String,
    /// The field that a struct was given twice.
    duplicate: Option<&'static str>,
}

impl Mismatch {
    #[cold]
    pub(crate) fn new(message: impl Display) -> Self {
        Self(Box::new(Cause { message: message.to_string(), ..Cause::default() }))
    }

    #[cold]
    pub(crate) fn within(mut self, column: &str) -> Self {
        self.0.path.push(column.to_owned());
        self
    }

    pub(crate) fn duplicate(&self) -> Option<&'static str> {
        self.0.duplicate
    }
}

impl Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path: Vec<&str> = self.0.path.iter().rev().map(String::as_str).filter(|name| !name.is_empty()).collect();
        if !path.is_empty() {
            write!(f, "column '{}': ", path.join("."))?;
        }
        f.write_str(&self.0.message)
    }
}

impl std::error::Error for Mismatch {}

impl serde::ser::Error for Mismatch {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(message)
    }
}

impl serde::de::Error for Mismatch {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(message)
    }

    fn missing_field(field: &'static str) -> Self {
        Self::new(format_args!("there is no column '{field}'"))
    }

    fn duplicate_field(field: &'static str) -> Self {
        let mut error = Self::new(format_args!("two columns fit the field '{field}'"));
        error.0.duplicate = Some(field);
        error
    }
}
