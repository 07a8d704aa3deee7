//! Collects what `corr` needs by Welford's method, with all numbers of a group side by side.

use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, UInt64Array};
use arrow::buffer::NullBuffer;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::GroupsAccumulator;

use super::Collector;
use crate::co_moments::CoMoments;

#[derive(Default)]
pub(super) struct GroupedCoMoments {
    groups: Vec<CoMoments>,
}

impl Collector for GroupedCoMoments {
    fn add(&mut self, columns: &[&[f64]], groups: &[usize], counted: Option<&NullBuffer>, total: usize) {
        self.groups.resize(total, CoMoments::default());
        let (all, xs, ys) = (&mut self.groups[..], columns[0], columns[1]);
        match counted {
            None => groups.iter().zip(xs).zip(ys).for_each(|((group, x), y)| all[*group].add(*x, *y)),
            Some(counted) => counted.valid_indices().for_each(|row| all[groups[row]].add(xs[row], ys[row])),
        }
    }

    fn take_states(&mut self, _: &dyn GroupsAccumulator) -> DfResult<Vec<ArrayRef>> {
        let all = std::mem::take(&mut self.groups);
        let column = |of: fn(&CoMoments) -> f64| Arc::new(Float64Array::from_iter_values(all.iter().map(of)));
        Ok(vec![
            Arc::new(UInt64Array::from_iter_values(all.iter().map(|group| group.count as u64))),
            column(|group| group.mean_x),
            column(|group| group.xx),
            column(|group| group.mean_y),
            column(|group| group.yy),
            column(|group| group.xy),
        ])
    }

    fn bytes(&self) -> usize {
        self.groups.capacity() * size_of::<CoMoments>()
    }
}
