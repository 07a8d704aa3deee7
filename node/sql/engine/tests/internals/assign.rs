//! Values are converted to the type of their column.

use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, Int32Array, Int64Array, ListArray, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type};
use arrow::util::display::array_value_to_string;
use shoal_engine::internals::assign;

#[test]
fn the_first_value_that_does_not_fit_is_named() {
    let texts: ArrayRef = Arc::new(StringArray::from(vec![Some("1"), None, Some("many"), Some("few")]));
    let error = assign(&texts, &DataType::Int32, "n").unwrap_err().to_string();
    assert_eq!(error, "the value 'many' does not fit the column n, which is INTEGER");
    let large: ArrayRef = Arc::new(Int64Array::from(vec![1, 1 << 40]));
    assert!(assign(&large, &DataType::Int32, "n").unwrap_err().to_string().contains("1099511627776"));
    for text in ["", ".", "-", "1x"] {
        let texts: ArrayRef = Arc::new(StringArray::from(vec![text]));
        assert!(assign(&texts, &DataType::Int32, "n").is_err(), "{text}");
    }
    assert!(assign(&large, &DataType::Date32, "day").unwrap_err().hint().contains("epoch_ms"));
}

#[test]
fn the_items_of_every_kind_of_list_are_assigned() {
    let lists = ListArray::from_iter_primitive::<Float64Type, _, _>([Some([Some(0.0)]), Some([Some(1.9)])]);
    let item = Arc::new(arrow::datatypes::Field::new_list_field(DataType::Float64, true));
    for kind in [DataType::LargeList(item.clone()), DataType::FixedSizeList(item.clone(), 1), DataType::ListView(item)]
    {
        let last = cast(&lists, &kind).unwrap().slice(1, 1);
        let stored = assign(&last, &DataType::new_list(DataType::Int32, true), "n").unwrap();
        assert_eq!(array_value_to_string(&stored, 0).unwrap(), "[2]", "{kind}");
    }
}

#[test]
fn fractions_are_rounded_and_overflow_is_no_infinity() {
    let doubles: ArrayRef = Arc::new(Float64Array::from(vec![1.6, -1.6]));
    assert_eq!(assign(&doubles, &DataType::Int32, "n").unwrap().as_ref(), &Int32Array::from(vec![2, -2]));
    let huge: ArrayRef = Arc::new(Float64Array::from(vec![1e300]));
    assert!(assign(&huge, &DataType::Float32, "x").is_err());
}
