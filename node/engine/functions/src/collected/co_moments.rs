//! Collects what `corr` needs by Welford's method, with all numbers of a group side by side.

use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, UInt64Array};
use arrow::buffer::NullBuffer;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::GroupsAccumulator;

use super::Collector;

#[derive(Default)]
pub(super) struct CoMoments {
    groups: Vec<Moments>,
}

/// The count, the means, and the sums of products of deviations, of pairs `(x, y)`.
#[derive(Clone, Copy, Default)]
struct Moments {
    count: i64,
    mean_x: f64,
    mean_y: f64,
    xx: f64,
    yy: f64,
    xy: f64,
}

impl Collector for CoMoments {
    fn add(&mut self, columns: &[&[f64]], groups: &[usize], counted: Option<&NullBuffer>, total: usize) {
        self.groups.resize(total, Moments::default());
        let (all, xs, ys) = (&mut self.groups[..], columns[0], columns[1]);
        match counted {
            None => groups.iter().zip(xs).zip(ys).for_each(|((group, x), y)| all[*group].add(*x, *y)),
            Some(counted) => counted.valid_indices().for_each(|row| all[groups[row]].add(xs[row], ys[row])),
        }
    }

    fn take_states(&mut self, _: &dyn GroupsAccumulator) -> DfResult<Vec<ArrayRef>> {
        let all = std::mem::take(&mut self.groups);
        let column = |of: fn(&Moments) -> f64| Arc::new(Float64Array::from_iter_values(all.iter().map(of)));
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
        self.groups.capacity() * size_of::<Moments>()
    }
}

impl Moments {
    #[inline]
    fn add(&mut self, x: f64, y: f64) {
        self.count += 1;
        let (count, dx, dy) = (self.count as f64, x - self.mean_x, y - self.mean_y);
        self.mean_x += dx / count;
        self.mean_y += dy / count;
        self.xx += dx * (x - self.mean_x);
        self.yy += dy * (y - self.mean_y);
        self.xy += dx * (y - self.mean_y);
    }
}
