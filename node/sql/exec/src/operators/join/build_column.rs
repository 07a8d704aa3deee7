//! One column of a join's table, in the form from which its rows are gathered fastest.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewArray, UInt16Array, UInt32Array};
use arrow::compute::take;
use arrow::error::ArrowError;
use shoal_arrow::dictionary::Dictionary;
use shoal_arrow::kernels::{ColumnGatherer, exceeds_cache};

#[derive(Debug)]
pub(super) enum BuildColumn {
    Plain(ArrayRef, Option<ColumnGatherer>),
    /// Many rows of a few short texts, as a dimension has. Their numbers take an eighth of the processor's cache.
    Numbered {
        numbers: UInt16Array,
        texts: StringViewArray,
    },
}

impl BuildColumn {
    pub(super) fn new(values: ArrayRef) -> Self {
        Self::numbered(&values)
            .unwrap_or_else(|| Self::Plain(Arc::clone(&values), ColumnGatherer::new(&[values.as_ref()])))
    }

    fn numbered(values: &ArrayRef) -> Option<Self> {
        let views = values.as_string_view_opt().map(|texts| &texts.views()[..])?;
        let (dictionary, numbers) = exceeds_cache(size_of_val(views)).then(|| Dictionary::of_short_texts(views))??;
        let texts = StringViewArray::try_new(dictionary.views().into(), Vec::new(), None).ok()?;
        Some(Self::Numbered { numbers: UInt16Array::new(numbers.into(), values.nulls().cloned()), texts })
    }

    pub(super) fn take(&self, rows: &UInt32Array) -> Result<ArrayRef, ArrowError> {
        match self {
            Self::Plain(_, Some(gatherer)) if rows.null_count() == 0 => gatherer.gather(rows.values()),
            Self::Plain(values, _) => take(values, rows, None),
            Self::Numbered { numbers, texts } => take(texts, &take(numbers, rows, None)?, None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_of_a_large_column_gives_the_rows_that_arrow_takes() {
        for (distinct, prefix, is_numbered) in
            [(9, "", true), (5_000, "", false), (9, "a text beyond its view ", false)]
        {
            let texts: StringViewArray =
                (0..20_000).map(|n| (n % 7 > 0).then(|| format!("{prefix}{}", n % distinct))).collect();
            let column = BuildColumn::new(Arc::new(texts.clone()));
            assert_eq!(matches!(column, BuildColumn::Numbered { .. }), is_numbered);
            let of_outer_join = UInt32Array::new(vec![8, u32::MAX, 14].into(), Some(vec![true, false, true].into()));
            for rows in [UInt32Array::from_iter_values((0..20_000).rev().step_by(97)), of_outer_join] {
                assert_eq!(&column.take(&rows).unwrap(), &take(&texts, &rows, None).unwrap());
            }
        }
    }
}
