//! Functions: the built-in ones, and those that the session has registered.

use std::collections::BTreeSet;
use std::iter::repeat;

use shoal_spark_functions::{function, function_names};
use shoal_spark_plan::spark_error;
use shoal_types::Result;

use super::{CatalogListing, NULL, NamePattern, RequestForm};
use crate::answer::LocalTable;
use crate::runner::PlanRunner;

impl PlanRunner {
    pub(super) fn has_function(&self, name: &[String]) -> bool {
        let [name] = name else { return false };
        let name = name.to_lowercase();
        function(&name).is_some() || self.session.state().functions.contains_key(&name)
    }

    pub(super) fn list_functions(&self, pattern: &NamePattern, form: RequestForm) -> Result<LocalTable> {
        let state = self.session.state();
        // Names with a blank are those of Shoal's own calls.
        let mut names: BTreeSet<&str> = function_names().filter(|name| !name.contains(' ')).collect();
        names.extend(state.functions.keys().map(String::as_str));
        let names: Vec<_> = names.into_iter().filter(|name| pattern.matches(name)).collect();
        match form {
            RequestForm::Method => listing(&names),
            RequestForm::Statement => CatalogListing::of(names.len()).text("function", names).table(),
        }
    }

    pub(super) fn get_function(&self, name: &[String], form: RequestForm) -> Result<LocalTable> {
        let shown = name.join(".").to_lowercase();
        if !self.has_function(name) {
            return Err(spark_error("UNRESOLVED_ROUTINE", format_args!("Cannot resolve routine `{shown}`.")));
        }
        match form {
            RequestForm::Method => listing(&[&shown]),
            RequestForm::Statement => {
                CatalogListing::of_one_row().text("function_desc", [format!("Function: {shown}")]).table()
            }
        }
    }
}

/// Spark counts its built-in functions as temporary too.
fn listing(names: &[&str]) -> Result<LocalTable> {
    CatalogListing::of(names.len())
        .text("name", names)
        .optional_text("catalog", repeat(NULL))
        .namespace(repeat(None))
        .optional_text("description", repeat(NULL))
        .optional_text("className", repeat(NULL))
        .flag("isTemporary", repeat(true))
        .table()
}
