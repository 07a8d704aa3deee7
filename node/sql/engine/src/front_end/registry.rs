//! Finds the front end for a query's language.

use std::sync::Arc;

use shoal_types::{Error, QuerySource, Result};

use super::functions::FunctionTables;
use super::sql::{SqlFrontEnd, SqlQuery};
use super::staged_rows::StagedRowsFrontEnd;
use super::{FrontEnd, ParsedQuery};

/// The front ends of an engine. SQL is always one of them.
pub(crate) struct FrontEnds {
    all: Vec<Arc<dyn FrontEnd>>,
    pub functions: Arc<FunctionTables>,
}

impl FrontEnds {
    pub(crate) fn new(others: Vec<Arc<dyn FrontEnd>>) -> Self {
        let mut functions = FunctionTables::default();
        others.iter().for_each(|front_end| functions.add(front_end.functions()));
        let sql = SqlQuery::FRONT_ENDS.map(|name| Arc::new(SqlFrontEnd(name)) as _);
        Self {
            all: sql.into_iter().chain([Arc::new(StagedRowsFrontEnd) as _]).chain(others).collect(),
            functions: Arc::new(functions),
        }
    }

    pub(crate) fn stored_query(&self, definition: &str) -> Option<Result<QuerySource>> {
        self.all.iter().find_map(|front_end| front_end.stored_query(definition))
    }

    pub(crate) fn parse(&self, source: &QuerySource) -> Result<Box<dyn ParsedQuery>> {
        let Some(front_end) = self.all.iter().find(|front_end| front_end.name() == source.front_end) else {
            let names: Vec<&str> = self.all.iter().map(|front_end| front_end.name()).collect();
            return Err(Error::invalid(
                format!("this peer has no front end '{}'", source.front_end),
                format!("it has: {}; all peers of a mesh need the same", names.join(", ")),
            ));
        };
        front_end.parse(&source.bytes)
    }
}
