//! Counts the errors that clients were given.

use std::mem::{Discriminant, discriminant};

use shoal_types::{Error, ErrorCode};

use crate::report::OperationFailure;
use crate::world::World;

/// Errors by operation and cause, in the order of their first occurrence.
#[derive(Default)]
pub(crate) struct Failures(Vec<(Cause, OperationFailure)>);

/// Messages contain names and numbers, so errors are grouped by their type.
type Cause = (Discriminant<Error>, Option<ErrorCode>);

impl Failures {
    /// The most frequent come first.
    pub(crate) fn summary(&self) -> Vec<OperationFailure> {
        let mut failures: Vec<OperationFailure> = self.0.iter().map(|(_, failure)| failure.clone()).collect();
        failures.sort_by_key(|failure| std::cmp::Reverse(failure.count));
        failures
    }
}

impl World {
    /// Records an error for the report.
    pub(crate) fn note_failure(&self, operation: &str, error: &Error) {
        let cause = (discriminant(error), error.code());
        let failures = &mut self.state().ledger.failures.0;
        match failures.iter_mut().find(|(other, failure)| *other == cause && failure.operation == operation) {
            Some((_, failure)) => failure.count += 1,
            None => {
                let failure = OperationFailure { operation: operation.into(), count: 1, error: error.to_string() };
                failures.push((cause, failure));
            }
        }
    }
}
