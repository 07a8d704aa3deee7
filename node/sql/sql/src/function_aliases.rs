//! Keeps nested calls by a function's alias from doubling the size of a plan with each level.
//!
//! ```text
//! before:  ifnull(<nested calls by aliases>, 0)
//! after:   nvl(<nested calls by aliases>, 0)
//! ```
//!
//! DataFusion gives a call by an alias a name that spells out its arguments, including their own such names. Shallow
//! calls stay as they are, so that errors quote what the user wrote.

use std::ops::ControlFlow;

use datafusion::execution::SessionState;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{Expr, Ident, ObjectName, VisitorMut};
use shoal_types::{Error, Result};

use crate::tree;
use crate::walk::walk;

/// How deep calls by an alias may nest.
const ALIASES_MAX: usize = 3;

/// Calls functions by their own names where their aliases nest deeply. The columns must have their names already.
pub fn resolve_nested_aliases(statement: &mut Statement, session: &SessionState) -> Result<()> {
    let Statement::Statement(statement) = statement else { return Ok(()) };
    walk(statement, &mut AliasResolver { session, depths: Vec::new() })
}

struct AliasResolver<'a> {
    session: &'a SessionState,
    /// For each open expression, how deep aliases nest in its visited operands.
    depths: Vec<usize>,
}

impl<'a> AliasResolver<'a> {
    /// Returns the function's own name, if `name` is an alias.
    fn own_name(&self, name: &str) -> Option<&'a str> {
        let (scalar, with_lambdas) = (self.session.scalar_functions(), self.session.higher_order_functions());
        // Another function may have taken that name.
        let own = match scalar.get(name) {
            Some(function) => Some(function.name()).filter(|own| scalar.get(*own) == Some(function)),
            None => with_lambdas.get(name).map(|function| function.name()),
        };
        own.filter(|own| *own != name)
    }
}

impl VisitorMut for AliasResolver<'_> {
    type Break = Error;

    fn pre_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<Error> {
        self.depths.push(0);
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        let mut depth = self.depths.pop().unwrap_or(0);
        if let Expr::Function(call) = expr
            && let Some(own) = self.own_name(&tree::function_name(call))
        {
            if depth < ALIASES_MAX {
                depth += 1;
            } else {
                call.name = ObjectName::from(vec![Ident::new(own)]);
            }
        }
        if let Some(outer) = self.depths.last_mut() {
            *outer = depth.max(*outer);
        }
        ControlFlow::Continue(())
    }
}
