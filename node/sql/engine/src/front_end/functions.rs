//! The functions that front ends bring along, and how an encoded plan refers to them.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::Arc;

use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::logical_expr::{AggregateUDF, HigherOrderUDF, ScalarUDF, WindowUDF};

/// The first byte of the reference to a front end's function. The second is its place among those of its name.
const MARK: u8 = 2;

/// The functions that the plans of a front end call, besides those of the engine. SQL cannot call them.
///
/// A task gets the listed function that has the name and the Rust type of the one in the plan. So a function may
/// share its name with one of the engine's, and must keep no state but the result type of a scalar function.
#[derive(Debug, Clone, Default)]
pub struct FrontEndFunctions {
    pub scalar: Vec<Arc<ScalarUDF>>,
    pub aggregate: Vec<Arc<AggregateUDF>>,
    pub window: Vec<Arc<WindowUDF>>,
    pub higher_order: Vec<Arc<HigherOrderUDF>>,
}

/// The functions of all front ends of an engine.
#[derive(Debug, Default)]
pub(crate) struct FunctionTables {
    pub scalar: FunctionTable<ScalarUDF>,
    pub aggregate: FunctionTable<AggregateUDF>,
    pub window: FunctionTable<WindowUDF>,
    pub higher_order: FunctionTable<HigherOrderUDF>,
}

#[derive(Debug)]
pub(crate) struct FunctionTable<F>(HashMap<String, Vec<Arc<F>>>);

pub(crate) trait Function {
    /// The name, and the type of the implementation.
    fn identity(&self) -> (&str, TypeId);
}

impl FunctionTables {
    pub(super) fn add(&mut self, functions: FrontEndFunctions) {
        self.scalar.add(functions.scalar);
        self.aggregate.add(functions.aggregate);
        self.window.add(functions.window);
        self.higher_order.add(functions.higher_order);
    }
}

impl<F> Default for FunctionTable<F> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<F: Function> FunctionTable<F> {
    fn add(&mut self, functions: Vec<Arc<F>>) {
        for function in functions {
            self.0.entry(function.identity().0.to_owned()).or_default().push(function);
        }
    }

    /// Writes the reference to a function if it is a front end's. Returns whether it is.
    pub(crate) fn encode(&self, function: &F, reference: &mut Vec<u8>) -> bool {
        let identity = function.identity();
        let namesakes = self.0.get(identity.0).into_iter().flatten();
        let place = (0..=u8::MAX).zip(namesakes).find(|(_, known)| known.identity() == identity);
        place.inspect(|(place, _)| reference.extend([MARK, *place])).is_some()
    }

    pub(crate) fn is_reference(&self, bytes: &[u8]) -> bool {
        bytes.first() == Some(&MARK)
    }

    pub(crate) fn decode(&self, name: &str, reference: &[u8]) -> DfResult<Arc<F>> {
        let found = match reference {
            [MARK, place] => self.0.get(name).and_then(|namesakes| namesakes.get(usize::from(*place))),
            _ => None,
        };
        found.cloned().ok_or_else(|| internal_datafusion_err!("no front end of this peer has the function {name}"))
    }
}

macro_rules! identify {
    ($($kind:ty),*) => {$(
        impl Function for $kind {
            fn identity(&self) -> (&str, TypeId) {
                let implementation: &dyn Any = self.inner().as_ref();
                (self.name(), implementation.type_id())
            }
        }
    )*};
}

identify!(ScalarUDF, AggregateUDF, WindowUDF, HigherOrderUDF);
