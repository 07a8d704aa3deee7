//! Marks the calls of `random()` and `uuid()` whose values a query uses more than once.
//!
//! ```text
//! before:  WITH z AS (SELECT random() AS r, r < 0.8 FROM t) SELECT … FROM z a, z b
//! after:   WITH z AS MATERIALIZED (SELECT drawn_once(random(), 1) AS r, r < 0.8 FROM t) SELECT … FROM z a, z b
//! ```
//!
//! Each use of a CTE or an alias is planned as a copy, which would draw its own values. The optimizer's `volatile`
//! module gives one value to all copies of a marked call. A CTE that calls Python is materialized too: the function may
//! be costly, and may give another value each time.

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    CteAsMaterialized, Expr, Ident, Query, Select, SelectItem, TableFactor, Value, Visit, VisitMut, VisitorMut,
};
use shoal_types::{Error, Result};

use crate::macros::PythonFunction;
use crate::tree::call;
use crate::walk::{rewrite_expressions, visit_expressions, walk, walk_uncancelled};

const VOLATILE: [&str; 3] = ["random", "rand", "uuid"];

pub(super) fn desugar(statement: &mut Statement) -> Result<()> {
    match statement {
        Statement::Statement(statement) if has_expression(statement, is_unrepeatable_call) => {
            walk(statement, &mut VolatileMarker::default())
        }
        _ => Ok(()),
    }
}

#[derive(Default)]
struct VolatileMarker {
    marks: u64,
    /// The number of expressions and lateral subqueries around the visited node.
    nesting: usize,
    /// The CTEs that draw values or call Python, themselves or through another CTE.
    volatile_ctes: Vec<Ident>,
}

impl VolatileMarker {
    fn mark_calls(&mut self, node: &mut impl VisitMut) {
        rewrite_expressions(node, |expr| {
            if is_volatile_call(expr) {
                self.marks += 1;
                let mark = Expr::value(Value::Number(self.marks.to_string(), false));
                *expr = call("drawn_once", [expr.clone(), mark]);
            }
        });
    }
}

impl VisitorMut for VolatileMarker {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        if query.with.is_none() {
            return ControlFlow::Continue(());
        }
        let read = tables_read(query);
        let Some(with) = &mut query.with else { return ControlFlow::Continue(()) };
        for cte in &mut with.cte_tables {
            let inputs = tables_read(&mut cte.query);
            let reads_volatile = self.volatile_ctes.iter().any(|name| count(&inputs, name) > 0);
            if !reads_volatile && !has_expression(&cte.query, is_unrepeatable_call) {
                continue;
            }
            let name = cte.alias.name.clone();
            let uses = count(&read, &name) - count(&inputs, &name);
            // A recursive query reads its tables again in each round.
            if uses > 1 || (with.recursive && count(&inputs, &name) == 0) {
                cte.materialized = Some(CteAsMaterialized::Materialized);
            }
            // A CTE that refers to an outer row is copied all the same. With marks, that is refused.
            if uses > 1 && self.nesting > 0 {
                self.mark_calls(&mut cte.query);
            }
            self.volatile_ctes.push(name);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        for at in 0..select.projection.len() {
            if let SelectItem::ExprWithAlias { expr, alias } = &select.projection[at]
                && has_volatile_call(expr)
                && has_expression(select, |expr| matches!(expr, Expr::Identifier(name) if is_same(name, alias)))
            {
                self.mark_calls(&mut select.projection[at]);
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<Error> {
        self.nesting += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<Error> {
        self.nesting -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        self.nesting += usize::from(matches!(table, TableFactor::Derived { lateral: true, .. }));
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        self.nesting -= usize::from(matches!(table, TableFactor::Derived { lateral: true, .. }));
        ControlFlow::Continue(())
    }
}

/// Lists the names of the tables that a query reads, once for each use.
fn tables_read(query: &mut Query) -> Vec<Ident> {
    struct Names(Vec<Ident>);

    impl VisitorMut for Names {
        type Break = Error;

        fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
            if let TableFactor::Table { name, .. } = table
                && let [part] = &name.0[..]
            {
                self.0.extend(part.as_ident().cloned());
            }
            ControlFlow::Continue(())
        }
    }

    let mut names = Names(Vec::new());
    // This visitor has no errors.
    let _ = walk_uncancelled(query, &mut names);
    names.0
}

fn count(names: &[Ident], name: &Ident) -> usize {
    names.iter().filter(|other| is_same(other, name)).count()
}

/// Whether two names may mean the same. A needless mark changes no answer.
fn is_same(one: &Ident, other: &Ident) -> bool {
    one.value.to_lowercase() == other.value.to_lowercase()
}

fn has_volatile_call(node: &impl Visit) -> bool {
    has_expression(node, is_volatile_call)
}

fn has_expression(node: &impl Visit, is_wanted: impl Fn(&Expr) -> bool) -> bool {
    let check = |expr: &Expr| if is_wanted(expr) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
    visit_expressions(node, check).is_break()
}

/// Whether a call draws a value, or is one of a Python function.
fn is_unrepeatable_call(expr: &Expr) -> bool {
    let Expr::Function(function) = expr else { return false };
    let name = function.name.0.last().and_then(|part| part.as_ident());
    is_volatile_call(expr) || name.is_some_and(|name| name.value.starts_with(PythonFunction::MARKER))
}

fn is_volatile_call(expr: &Expr) -> bool {
    let Expr::Function(function) = expr else { return false };
    let name = function.name.0.last().and_then(|part| part.as_ident());
    name.is_some_and(|name| VOLATILE.iter().any(|known| name.value.eq_ignore_ascii_case(known)))
}
