//! Encodes what is known of the rows that an exchange reader gives: orderings, equal columns, constants and keys.
//!
//! The operators above a reader were planned with this knowledge, and derive their behaviour from it again when
//! they are decoded. After `WHERE k = 5`, a window partitioned by `k` expects rows that are not sorted by `k`.

use std::sync::Arc;

use arrow::compute::SortOptions;
use arrow::datatypes::SchemaRef;
use datafusion::common::{Constraint, Constraints, Result as DfResult, internal_datafusion_err};
use datafusion::physical_expr::equivalence::{EquivalenceClass, EquivalenceGroup};
use datafusion::physical_expr::expressions::Literal;
use datafusion::physical_expr::{
    AcrossPartitions, ConstExpr, EquivalenceProperties, LexOrdering, PhysicalExpr, PhysicalSortExpr,
};
use serde::{Deserialize, Serialize};

type EncodedExpr = Vec<u8>;
type Encode<'a> = &'a dyn Fn(&Arc<dyn PhysicalExpr>) -> DfResult<EncodedExpr>;
type Decode<'a> = &'a dyn Fn(&[u8]) -> DfResult<Arc<dyn PhysicalExpr>>;

/// The encoding of DataFusion's [`EquivalenceProperties`].
#[derive(Serialize, Deserialize)]
pub(super) struct EncodedEquivalences {
    orderings: Vec<EncodedOrdering>,
    /// Sets of expressions that are equal in each row.
    classes: Vec<Vec<EncodedExpr>>,
    constants: Vec<(EncodedExpr, Constancy)>,
    keys: Vec<Key>,
}

#[derive(Serialize, Deserialize)]
enum Constancy {
    InEachPartition,
    /// The same in all partitions, with the value if it is known.
    Everywhere(Option<EncodedExpr>),
}

#[derive(Serialize, Deserialize)]
enum Key {
    Primary(Vec<usize>),
    Unique(Vec<usize>),
}

impl EncodedEquivalences {
    pub(super) fn encode(known: &EquivalenceProperties, expr: Encode<'_>) -> DfResult<Self> {
        let constant = |constant: ConstExpr| -> DfResult<_> {
            let constancy = match constant.across_partitions {
                AcrossPartitions::Heterogeneous => Constancy::InEachPartition,
                AcrossPartitions::Uniform(value) => {
                    Constancy::Everywhere(value.map(|value| expr(&(Arc::new(Literal::new(value)) as _))).transpose()?)
                }
            };
            Ok((expr(&constant.expr)?, constancy))
        };
        let class = |class: &EquivalenceClass| class.iter().map(expr).collect::<DfResult<Vec<_>>>();
        let key = |constraint: &Constraint| match constraint {
            Constraint::PrimaryKey(columns) => Key::Primary(columns.clone()),
            Constraint::Unique(columns) => Key::Unique(columns.clone()),
        };
        let ordering = |ordering| EncodedOrdering::encode(ordering, expr);
        Ok(Self {
            orderings: known.oeq_class().iter().map(ordering).collect::<DfResult<_>>()?,
            classes: known.eq_group().iter().map(class).collect::<DfResult<_>>()?,
            constants: known.constants().into_iter().map(constant).collect::<DfResult<_>>()?,
            keys: known.constraints().iter().map(key).collect(),
        })
    }

    pub(super) fn decode(&self, schema: SchemaRef, expr: Decode<'_>) -> DfResult<EquivalenceProperties> {
        let class = |members: &Vec<EncodedExpr>| {
            members.iter().map(|member| expr(member)).collect::<DfResult<Vec<_>>>().map(EquivalenceClass::new)
        };
        let constant = |(constant, constancy): &(EncodedExpr, Constancy)| -> DfResult<_> {
            let across = match constancy {
                Constancy::InEachPartition => AcrossPartitions::Heterogeneous,
                Constancy::Everywhere(None) => AcrossPartitions::Uniform(None),
                Constancy::Everywhere(Some(value)) => ConstExpr::from(expr(value)?).across_partitions,
            };
            Ok(ConstExpr::new(expr(constant)?, across))
        };
        let key = |key: &Key| match key {
            Key::Primary(columns) => Constraint::PrimaryKey(columns.clone()),
            Key::Unique(columns) => Constraint::Unique(columns.clone()),
        };
        let orderings = self.orderings.iter().map(|ordering| ordering.decode(expr)).collect::<DfResult<Vec<_>>>()?;
        let mut known = EquivalenceProperties::new_with_orderings(schema, orderings);
        let classes = self.classes.iter().map(class).collect::<DfResult<Vec<_>>>()?;
        known.add_equivalence_group(EquivalenceGroup::new(classes))?;
        known.add_constants(self.constants.iter().map(constant).collect::<DfResult<Vec<_>>>()?)?;
        Ok(known.with_constraints(Constraints::new_unverified(self.keys.iter().map(key).collect())))
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct EncodedOrdering(Vec<SortKey>);

#[derive(Serialize, Deserialize)]
struct SortKey {
    expr: EncodedExpr,
    descending: bool,
    nulls_first: bool,
}

impl EncodedOrdering {
    pub(super) fn encode(ordering: &LexOrdering, expr: Encode<'_>) -> DfResult<Self> {
        let key = |key: &PhysicalSortExpr| -> DfResult<SortKey> {
            let SortOptions { descending, nulls_first } = key.options;
            Ok(SortKey { expr: expr(&key.expr)?, descending, nulls_first })
        };
        ordering.iter().map(key).collect::<DfResult<_>>().map(Self)
    }

    pub(super) fn decode(&self, expr: Decode<'_>) -> DfResult<LexOrdering> {
        let key = |key: &SortKey| -> DfResult<PhysicalSortExpr> {
            let options = SortOptions { descending: key.descending, nulls_first: key.nulls_first };
            Ok(PhysicalSortExpr::new(expr(&key.expr)?, options))
        };
        let keys = self.0.iter().map(key).collect::<DfResult<Vec<_>>>()?;
        LexOrdering::new(keys).ok_or_else(|| internal_datafusion_err!("an ordering by nothing"))
    }
}
