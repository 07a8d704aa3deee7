//! Functions: the built-in ones, and those that the session has registered.

use std::collections::BTreeSet;
use std::iter::repeat;

use shoal_spark_functions::{function, function_names};
use shoal_spark_plan::spark_error;
use shoal_types::Result;

use super::{Form, Listing, NULL, Pattern};
use crate::answer::Table;
use crate::runner::Runner;

impl Runner {
    pub(super) fn has_function(&self, name: &[String]) -> bool {
        let [name] = name else { return false };
        let name = name.to_lowercase();
        function(&name).is_some() || self.session.state().functions.contains_key(&name)
    }

    pub(super) fn list_functions(&self, pattern: &Pattern, form: Form) -> Result<Table> {
        let state = self.session.state();
        // Names with a blank are those of Shoal's own calls.
        let mut names: BTreeSet<&str> = function_names().filter(|name| !name.contains(' ')).collect();
        names.extend(state.functions.keys().map(String::as_str));
        let names: Vec<_> = names.into_iter().filter(|name| pattern.matches(name)).collect();
        match form {
            Form::Method => listing(&names),
            Form::Statement => Listing::of(names.len()).text("function", names).table(),
        }
    }

    pub(super) fn get_function(&self, name: &[String], form: Form) -> Result<Table> {
        let shown = name.join(".").to_lowercase();
        if !self.has_function(name) {
            return Err(spark_error("UNRESOLVED_ROUTINE", format_args!("Cannot resolve routine `{shown}`.")));
        }
        match form {
            Form::Method => listing(&[&shown]),
            Form::Statement => Listing::of_one_row().text("function_desc", [format!("Function: {shown}")]).table(),
        }
    }
}

/// Spark counts its built-in functions as temporary too.
fn listing(names: &[&str]) -> Result<Table> {
    Listing::of(names.len())
        .text("name", names)
        .optional_text("catalog", repeat(NULL))
        .namespace(repeat(None))
        .optional_text("description", repeat(NULL))
        .optional_text("className", repeat(NULL))
        .flag("isTemporary", repeat(true))
        .table()
}
