//! Refuses columns whose types are too deep or too large to be stored and sent.

use arrow::datatypes::{DataType, Field, Schema};
use shoal_types::limits::{TYPE_DEPTH_MAX, TYPE_FIELDS_MAX};
use shoal_types::{Error, Result};

const FLATTEN: &str = "select the values within it, or keep it as text; each list and struct is a level, and a map two";

/// Applies [`check_column`] to each column.
pub fn check_schema(schema: &Schema) -> Result<()> {
    schema.fields().iter().try_for_each(|column| check_column(column))
}

/// Refuses a column that is beyond [`TYPE_DEPTH_MAX`] or [`TYPE_FIELDS_MAX`]. It visits no more fields than that.
pub fn check_column(column: &Field) -> Result<()> {
    let name = column.name();
    match measure(column.data_type(), 0, &mut 0) {
        Ok(()) => Ok(()),
        Err(Excess::Depth) => Err(too_deep(&format!("the type of the column '{name:.60}'"))),
        Err(Excess::Fields) => {
            let what = format!("the column '{name:.60}' has more than {TYPE_FIELDS_MAX} fields");
            Err(Error::invalid(what, "keep many values of one kind in a list or a map"))
        }
    }
}

/// Returns the refusal of a type, called `what`, that nests deeper than [`TYPE_DEPTH_MAX`].
pub fn too_deep(what: &str) -> Error {
    Error::invalid(format!("{what} nests more than {TYPE_DEPTH_MAX} levels deep"), FLATTEN)
}

enum Excess {
    Depth,
    Fields,
}

fn measure(data_type: &DataType, depth: usize, fields: &mut usize) -> Result<(), Excess> {
    use DataType::*;
    if depth > TYPE_DEPTH_MAX {
        return Err(Excess::Depth);
    }
    if *fields > TYPE_FIELDS_MAX {
        return Err(Excess::Fields);
    }
    let mut descend = |inner: &DataType| {
        *fields += 1;
        measure(inner, depth + 1, fields)
    };
    match data_type {
        List(item) | LargeList(item) | ListView(item) | LargeListView(item) | FixedSizeList(item, _) => {
            descend(item.data_type())
        }
        Map(inner, _) | RunEndEncoded(_, inner) => descend(inner.data_type()),
        Dictionary(_, values) => descend(values),
        Struct(members) => members.iter().try_for_each(|member| descend(member.data_type())),
        Union(branches, _) => branches.iter().try_for_each(|(_, branch)| descend(branch.data_type())),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema_codec::{decode_schema, encode_schema};

    fn nested(levels: usize, wrap: fn(DataType) -> DataType) -> Schema {
        Schema::new(vec![Field::new("c", (0..levels).fold(DataType::Int64, |inner, _| wrap(inner)), true)])
    }

    fn struct_of<const N: usize>(inner: DataType) -> DataType {
        DataType::Struct((0..N).map(|at| Field::new(at.to_string(), inner.clone(), true)).collect())
    }

    #[test]
    fn the_deepest_schema_can_be_encoded_and_a_deeper_one_is_refused() {
        let list: fn(DataType) -> DataType = |item| DataType::new_list(item, true);
        let map = |value| DataType::Map(Field::new("entries", struct_of::<1>(value), false).into(), false);
        for (wrap, levels) in [(list, TYPE_DEPTH_MAX), (struct_of::<1>, TYPE_DEPTH_MAX), (map, TYPE_DEPTH_MAX / 2)] {
            let deepest = nested(levels, wrap);
            assert_eq!(*decode_schema(&encode_schema(&deepest).unwrap()).unwrap(), deepest);
            assert!(encode_schema(&nested(levels + 1, wrap)).unwrap_err().to_string().contains("levels deep"));
        }
    }

    #[test]
    fn a_type_that_doubles_at_each_level_is_refused() {
        assert!(check_schema(&nested(TYPE_DEPTH_MAX, struct_of::<2>)).unwrap_err().to_string().contains("fields"));
    }
}
