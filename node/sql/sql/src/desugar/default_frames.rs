//! Spells out the default frame of windows in a statement that has grouping sets.
//!
//! ```text
//! before:  count(*) OVER (ORDER BY k) … GROUP BY ROLLUP (k, v)
//! after:   count(*) OVER (ORDER BY k RANGE BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW) …
//! ```
//!
//! DataFusion chooses `ROWS` if the sort key is unique before the grouping, although grouping sets repeat its values.

use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Expr, Function, GroupByExpr, NamedWindowDefinition, NamedWindowExpr, Select, VisitorMut, WindowFrame,
    WindowFrameBound, WindowFrameUnits, WindowSpec, WindowType,
};
use shoal_types::{Error, Result};

use crate::walk::{rewrite_expressions, walk};

pub(super) fn desugar(statement: &mut Statement) -> Result<()> {
    let Statement::Statement(statement) = statement else { return Ok(()) };
    let mut finder = GroupingSetFinder { is_found: false };
    walk(statement, &mut finder)?;
    if finder.is_found {
        rewrite_expressions(statement, |expr| {
            if let Expr::Function(Function { over: Some(WindowType::WindowSpec(window)), .. }) = expr {
                spell_out_frame(window);
            }
        });
    }
    Ok(())
}

/// It also rewrites the named windows of each `SELECT` that it finds.
struct GroupingSetFinder {
    is_found: bool,
}

impl VisitorMut for GroupingSetFinder {
    type Break = Error;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        let is_set = |key: &Expr| matches!(key, Expr::Rollup(_) | Expr::Cube(_) | Expr::GroupingSets(_));
        let has_sets = match &select.group_by {
            GroupByExpr::All(modifiers) => !modifiers.is_empty(),
            GroupByExpr::Expressions(keys, modifiers) => !modifiers.is_empty() || keys.iter().any(is_set),
        };
        self.is_found |= has_sets;
        for NamedWindowDefinition(_, definition) in select.named_window.iter_mut().filter(|_| has_sets) {
            if let NamedWindowExpr::WindowSpec(window) = definition {
                spell_out_frame(window);
            }
        }
        ControlFlow::Continue(())
    }
}

fn spell_out_frame(window: &mut WindowSpec) {
    if !window.order_by.is_empty() {
        window.window_frame.get_or_insert(WindowFrame {
            units: WindowFrameUnits::Range,
            start_bound: WindowFrameBound::Preceding(None),
            end_bound: Some(WindowFrameBound::CurrentRow),
        });
    }
}
