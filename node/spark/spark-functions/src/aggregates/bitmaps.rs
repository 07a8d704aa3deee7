//! Bitmaps, which count distinct integers exactly. An integer has a bucket, and a position in that bucket's bitmap.

use arrow::array::{ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType::{self, Binary, Long};

use super::calls::{aggregate, expect_plain};
use super::method::{AggregateDefinition, AggregateMethod, AggregateSetup};
use super::sketches::write_each;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

const BYTES: usize = 4096;
const BITS: i64 = 8 * BYTES as i64;

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["bitmap_bucket_number"], |call| apply(call, &BUCKET, Long)),
        SparkFunction::scalar(&["bitmap_bit_position"], |call| apply(call, &POSITION, Long)),
        SparkFunction::scalar(&["bitmap_count"], |call| apply(call, &COUNT, Binary)),
        aggregate(&["bitmap_construct_agg"], |call| combine(call, OR, &Long)),
        aggregate(&["bitmap_or_agg"], |call| combine(call, OR, &Binary)),
        aggregate(&["bitmap_and_agg"], |call| combine(call, AND, &Binary)),
    ],
    kernels: &[BUCKET, POSITION, COUNT],
};

pub(super) const DEFINITIONS: &[AggregateDefinition] = &[OR, AND];

/// Takes bitmaps or positions.
const OR: AggregateDefinition = AggregateDefinition::new::<Bitmap>("spark_bitmap_or", |_| DataType::Binary);
const AND: AggregateDefinition = AggregateDefinition::new::<Bitmap>("spark_bitmap_and", |_| DataType::Binary);

const BUCKET: Kernel = Kernel {
    name: "spark_bitmap_bucket",
    run: |arguments| map(arguments, |value| if value > 0 { 1 + (value - 1) / BITS } else { value / BITS }),
};
const POSITION: Kernel = Kernel {
    name: "spark_bitmap_position",
    run: |arguments| map(arguments, |value| if value > 0 { (value - 1) % BITS } else { -(value % BITS) }),
};
const COUNT: Kernel = Kernel {
    name: "spark_bitmap_count",
    run: |arguments| {
        let bitmaps = arguments.byte_views(0)?;
        let count = |bitmap: &[u8]| bitmap.iter().map(|byte| i64::from(byte.count_ones())).sum();
        arguments.number_by_row::<Int64Type>(|row| Ok(Some(count(bitmaps.value(row)))))
    },
};

fn apply(call: &FunctionCall<'_>, kernel: &Kernel, takes: SparkType) -> Result<Expr> {
    Ok(kernel.call_strict(call.arguments_as([takes])?.into(), &Long))
}

fn combine(call: &FunctionCall<'_>, operator: AggregateDefinition, takes: &SparkType) -> Result<Expr> {
    expect_plain(call, 1..=1)?;
    Ok(operator.call(vec![call.argument(0, takes)?], call))
}

fn map(arguments: &KernelArguments<'_>, compute: fn(i64) -> i64) -> Result<ArrayRef> {
    let values = arguments.counts(0)?;
    arguments.number_by_row::<Int64Type>(|row| Ok(Some(compute(values.value(row)))))
}

#[derive(Debug)]
struct Bitmap {
    intersects: bool,
}

impl Bitmap {
    fn allocate(&self, bitmap: &mut Vec<u8>) {
        bitmap.resize(BYTES, if self.intersects { u8::MAX } else { 0 });
    }
}

impl AggregateMethod for Bitmap {
    /// Empty before the first row.
    type State = Vec<u8>;
    type Batch = ArrayRef;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        Ok(Self { intersects: setup.definition.name == AND.name })
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<ArrayRef> {
        let Some(positions) = columns[0].as_primitive_opt::<Int64Type>() else {
            return Ok(cast(&columns[0], &DataType::BinaryView)?);
        };
        if let Some(outside) = positions.iter().flatten().find(|position| !(0..BITS).contains(position)) {
            let what = format!("A bitmap of {BITS} bits has no position {outside}. Use `bitmap_bit_position`.");
            return Err(error("INVALID_BITMAP_POSITION", what));
        }
        Ok(columns[0].clone())
    }

    fn add(&self, bitmap: &mut Vec<u8>, batch: &ArrayRef, row: usize) {
        self.allocate(bitmap);
        match batch.as_primitive_opt::<Int64Type>().map(|positions| positions.value(row) as usize) {
            Some(position) => bitmap[position / 8] |= 1 << (position % 8),
            None => self.merge(bitmap, batch.as_binary_view().value(row)),
        }
    }

    fn encode(&self, bitmap: &mut Vec<u8>, out: &mut Vec<u8>) {
        self.allocate(bitmap);
        out.extend_from_slice(bitmap);
    }

    fn merge(&self, bitmap: &mut Vec<u8>, encoded: &[u8]) {
        self.allocate(bitmap);
        for (byte, other) in bitmap.iter_mut().zip(encoded.iter().chain(std::iter::repeat(&0))) {
            *byte = if self.intersects { *byte & other } else { *byte | other };
        }
    }

    fn finish(&self, states: &mut [Vec<u8>]) -> Result<ArrayRef> {
        write_each(states, |bitmap, out| self.encode(bitmap, out))
    }

    fn heap_bytes(bitmap: &Vec<u8>) -> usize {
        bitmap.capacity()
    }
}
