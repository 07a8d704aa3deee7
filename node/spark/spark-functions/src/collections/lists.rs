//! Reads arrays and maps as ranges of one Arrow array, and builds new ones by picking from it.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, MapArray, NullArray, UInt32Array};
use arrow::array::{ArrayBuilder, UInt32Builder};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::{cast, take};
use arrow::datatypes::DataType;
use datafusion::common::{Result, internal_datafusion_err, internal_err};
use datafusion::logical_expr::ColumnarValue;

use super::layout::relayout;
use super::limit::{check_elements, take_within_limit};
use crate::KernelArguments;

/// A column of arrays, or of maps as arrays of entries.
#[derive(Clone)]
pub(super) struct ListColumn {
    /// The elements of all rows, and no others.
    pub values: ArrayRef,
    offsets: OffsetBuffer<i32>,
    nulls: Option<NullBuffer>,
    /// Whether its one row stands for all.
    pub is_constant: bool,
}

/// The elements of new lists, as positions in a pool of values.
#[derive(Default)]
pub(super) struct PickedElements(UInt32Builder);

impl ListColumn {
    pub(super) fn of(array: &ArrayRef) -> Result<Self> {
        let (offsets, values) = match array.data_type() {
            DataType::List(_) => (array.as_list::<i32>().offsets().clone(), array.as_list::<i32>().values().clone()),
            DataType::Map(..) => (array.as_map().offsets().clone(), Arc::new(array.as_map().entries().clone()) as _),
            DataType::Null => (OffsetBuffer::new_zeroed(array.len()), Arc::new(NullArray::new(0)) as _),
            DataType::LargeList(item)
            | DataType::FixedSizeList(item, _)
            | DataType::ListView(item)
            | DataType::LargeListView(item) => return Self::of(&cast(array, &DataType::List(item.clone()))?),
            DataType::Dictionary(_, values) => return Self::of(&cast(array, values)?),
            other => return internal_err!("{other} is no array"),
        };
        let (first, last, nulls) = (offsets.first(), offsets.last(), array.logical_nulls());
        let lists = Self { values, offsets, nulls, is_constant: false };
        if lists.offsets.has_non_empty_nulls(lists.nulls.as_ref()) {
            return lists.pick(array.len(), &lists.values, |_, range, picks| picks.all(range));
        }
        let values = lists.values.slice(first as usize, (last - first) as usize);
        Ok(Self { values, offsets: lists.offsets.subtract(first), ..lists })
    }

    /// Reads an argument. A constant is not repeated for each row.
    pub(super) fn argument(arguments: &KernelArguments<'_>, index: usize) -> Result<Self> {
        match arguments.constant(index) {
            Some(constant) => Ok(Self { is_constant: true, ..Self::of(&constant.to_array()?)? }),
            None => Self::of(&arguments.array(index)?),
        }
    }

    /// Reads an argument, with elements of its own for each row.
    pub(super) fn spread(arguments: &KernelArguments<'_>, index: usize) -> Result<Self> {
        Self::of(&column(arguments, index)?)
    }

    /// Divides values into lists. `None` stands for a NULL.
    pub(super) fn from_lengths(values: ArrayRef, lengths: &[Option<usize>]) -> Result<Self> {
        let offsets = OffsetBuffer::try_from_lengths(lengths.iter().map(|length| length.unwrap_or(0)))
            .map_err(|_| super::limit::too_many_elements())?;
        let nulls = Some(lengths.iter().map(Option::is_some).collect());
        Ok(Self { values, offsets, nulls, is_constant: false })
    }

    /// Builds lists from a pool. `fill` picks the elements of a row, and returns `false` for a NULL.
    pub(super) fn build(
        rows: usize,
        pool: &ArrayRef,
        mut fill: impl FnMut(usize, &mut PickedElements) -> Result<bool>,
    ) -> Result<Self> {
        let (mut picks, mut lengths) = (PickedElements::default(), Vec::with_capacity(rows));
        for row in 0..rows {
            let before = picks.0.len();
            lengths.push(fill(row, &mut picks)?.then(|| picks.0.len() - before));
            check_elements(picks.0.len().saturating_sub(pool.len()))?;
        }
        Self::from_lengths(take_within_limit(pool, &picks.0.finish())?, &lengths)
    }

    /// Like [`ListColumn::build`], but with the range of each row. The NULLs of these lists stay.
    pub(super) fn pick(
        &self,
        rows: usize,
        pool: &ArrayRef,
        mut fill: impl FnMut(usize, Range<usize>, &mut PickedElements) -> Result<bool>,
    ) -> Result<Self> {
        Self::build(rows, pool, |row, picks| self.range(row).map_or(Ok(false), |range| fill(row, range, picks)))
    }

    /// Returns the positions of a row's elements, or `None` for a NULL.
    pub(super) fn range(&self, row: usize) -> Option<Range<usize>> {
        let row = if self.is_constant { 0 } else { row };
        let is_null = self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row));
        (!is_null).then(|| self.offsets[row] as usize..self.offsets[row + 1] as usize)
    }

    /// Like [`ListColumn::range`], in a pool in which these values begin at `start`.
    pub(super) fn range_from(&self, start: usize, row: usize) -> Option<Range<usize>> {
        self.range(row).map(|range| start + range.start..start + range.end)
    }

    pub(super) fn ranges(&self) -> impl Iterator<Item = Option<Range<usize>>> {
        (0..self.offsets.len() - 1).map(|row| self.range(row))
    }

    /// Returns the row of each element.
    pub(super) fn owners(&self) -> UInt32Array {
        let rows = self.offsets.lengths().enumerate();
        UInt32Array::from_iter_values(rows.flat_map(|(row, length)| std::iter::repeat_n(row as u32, length)))
    }

    /// Returns the position of each element in its list.
    pub(super) fn positions(&self) -> ArrayRef {
        let positions = self.offsets.lengths().flat_map(|length| 0..length as i32);
        Arc::new(arrow::array::Int32Array::from_iter_values(positions))
    }

    /// Returns a field of the elements. The keys of maps are field 0, and their values field 1.
    pub(super) fn field(&self, index: usize) -> Result<ArrayRef> {
        field_of(&self.values, index)
    }

    /// Returns lists of the same lengths.
    pub(super) fn with_values(&self, values: ArrayRef) -> Self {
        Self { values, ..self.clone() }
    }

    /// Returns the column of an array type or a map type.
    pub(super) fn finish(self, data_type: &DataType) -> Result<ArrayRef> {
        let Self { values, offsets, nulls, .. } = self;
        Ok(match data_type {
            DataType::List(item) => {
                Arc::new(ListArray::try_new(item.clone(), offsets, relayout(&values, item.data_type())?, nulls)?)
            }
            DataType::Map(entry, is_sorted) => {
                let entries = relayout(&values, entry.data_type())?.as_struct().clone();
                Arc::new(MapArray::try_new(entry.clone(), offsets, entries, nulls, *is_sorted)?)
            }
            other => return internal_err!("{other} is no array"),
        })
    }
}

impl PickedElements {
    /// Adds a value of the pool, or a NULL.
    pub(super) fn push(&mut self, position: Option<usize>) {
        self.0.append_option(position.map(|position| position as u32));
    }

    /// Adds values of the pool. Returns `true`, as the last step of a row that is not NULL.
    pub(super) fn all(&mut self, positions: impl IntoIterator<Item = usize>) -> Result<bool> {
        positions.into_iter().for_each(|position| self.0.append_value(position as u32));
        Ok(true)
    }

    /// Adds one value many times.
    pub(super) fn repeat(&mut self, position: Option<usize>, count: usize) -> Result<bool> {
        check_elements(count)?;
        (0..count).for_each(|_| self.push(position));
        Ok(true)
    }
}

/// Returns an argument with one value for each row, unless a constant would grow too large by that.
pub(super) fn column(arguments: &KernelArguments<'_>, index: usize) -> Result<ArrayRef> {
    arguments.values.get(index).map_or_else(|| arguments.array(index), |value| spread(value, arguments.rows))
}

pub(super) fn spread(value: &ColumnarValue, rows: usize) -> Result<ArrayRef> {
    match value {
        ColumnarValue::Scalar(constant) => take_within_limit(&constant.to_array()?, &UInt32Array::from_value(0, rows)),
        ColumnarValue::Array(array) => Ok(array.clone()),
    }
}

/// Returns a field of structs. It is NULL where the struct is.
pub(super) fn field_of(structs: &ArrayRef, index: usize) -> Result<ArrayRef> {
    if structs.data_type().is_null() {
        return Ok(structs.clone());
    }
    let field = structs.as_struct_opt().and_then(|structs| structs.columns().get(index));
    let field = field.ok_or_else(|| internal_datafusion_err!("{} has no field {index}", structs.data_type()))?;
    match structs.nulls().filter(|nulls| nulls.null_count() > 0) {
        Some(nulls) => {
            Ok(take(field, &UInt32Array::new((0..field.len() as u32).collect(), Some(nulls.clone())), None)?)
        }
        None => Ok(field.clone()),
    }
}

/// Returns one value of a pool, or a NULL, for each position.
pub(super) fn select(pool: &ArrayRef, positions: impl IntoIterator<Item = Option<usize>>) -> Result<ArrayRef> {
    take_within_limit(pool, &positions.into_iter().map(|position| position.map(|at| at as u32)).collect())
}

/// Returns a test for NULL that also holds for the type `void`.
pub(super) fn null_test(array: &dyn Array) -> impl Fn(usize) -> bool + use<> {
    let nulls = array.logical_nulls();
    move |position| nulls.as_ref().is_some_and(|nulls| nulls.is_null(position))
}
