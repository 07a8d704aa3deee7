//! Measures the schema in a Parquet footer, without recursion.
//!
//! The schema is a tree that is stored as a list, parents first. The `parquet` crate reads a field that it knows by
//! the type that it expects, whatever type the field declares. So the two must agree here, or that crate could find
//! other elements in the same bytes.

use parquet::errors::{ParquetError, Result};
use shoal_types::limits::TYPE_DEPTH_MAX;

use crate::thrift::{Thrift, WireType};

/// The most groups above a leaf. The root is one, and a list takes two.
const GROUPS_MAX: usize = 1 + 2 * TYPE_DEPTH_MAX;

/// The most memory for the paths of all leaves. Each leaf has its own copy of the names above it.
const PATH_BYTES_MAX: usize = 256 << 20;

/// Refuses a footer whose schema is malformed, too deep or too large.
pub(super) fn check_schema(footer: &[u8]) -> Result<()> {
    let malformed = || ParquetError::General("the schema in the footer is malformed".into());
    let mut rest = Thrift(footer);
    // For each open group: how many children are still to come, and the bytes of its path.
    let mut groups: Vec<(u32, usize)> = Vec::new();
    let mut all_path_bytes = 0;
    for _ in 0..find_schema(&mut rest).ok_or_else(malformed)? {
        let element = read_element(&mut rest).ok_or_else(malformed)?;
        while groups.pop_if(|(children, _)| *children == 0).is_some() {}
        let mut path_bytes = element.name_bytes + size_of::<String>();
        if let Some((children, parent_bytes)) = groups.last_mut() {
            *children -= 1;
            path_bytes += *parent_bytes;
        }
        match element.children {
            0 => all_path_bytes += path_bytes,
            children => groups.push((children, path_bytes)),
        }
        if groups.len() > GROUPS_MAX {
            let what = format!("the type of a column nests more than {TYPE_DEPTH_MAX} levels deep; flatten it");
            return Err(ParquetError::General(what));
        }
        if all_path_bytes > PATH_BYTES_MAX {
            let what = format!("the names of the columns take more than {} MiB", PATH_BYTES_MAX >> 20);
            return Err(ParquetError::General(what));
        }
    }
    Ok(())
}

/// Advances to the first element of the schema, and returns the number of elements.
fn find_schema(rest: &mut Thrift<'_>) -> Option<u64> {
    let mut previous = 0;
    loop {
        let field = rest.field(previous)??;
        match field {
            (2, WireType::List) => return rest.list_length(),
            // The version, the number of rows and the writer's name.
            (1 | 3, WireType::Integer) | (6, WireType::Binary) => rest.skip(field.1)?,
            _ => return None,
        }
        previous = field.0;
    }
}

#[derive(Default)]
struct Element {
    name_bytes: usize,
    children: u32,
}

fn read_element(rest: &mut Thrift<'_>) -> Option<Element> {
    let (mut element, mut previous) = (Element::default(), 0);
    while let Some((id, wire_type)) = rest.field(previous)? {
        match (id, wire_type) {
            (4, WireType::Binary) => element.name_bytes = rest.binary()?.len(),
            (5, WireType::Integer) => element.children = rest.integer()?.try_into().ok()?,
            (1..=3 | 6..=9, WireType::Integer) | (11.., _) => rest.skip(wire_type)?,
            (10, WireType::Struct) => skip_logical_type(rest, &[])?,
            _ => return None,
        }
        previous = id;
    }
    Some(element)
}

/// Skips the struct at a path of field ids within a `LogicalType`.
fn skip_logical_type(rest: &mut Thrift<'_>, path: &[i16]) -> Option<()> {
    let mut previous = 0;
    while let Some((id, wire_type)) = rest.field(previous)? {
        let path = [path, &[id]].concat();
        match expected_type(&path) {
            Some(expected) if expected != wire_type => return None,
            Some(WireType::Struct) => skip_logical_type(rest, &path)?,
            _ => rest.skip(wire_type)?,
        }
        previous = id;
    }
    Some(())
}

/// Returns the type of a field within a `LogicalType`, as `parquet.thrift` defines it.
fn expected_type(path: &[i16]) -> Option<WireType> {
    Some(match path {
        // The variants, and the units of TIME and TIMESTAMP.
        [_] | [7 | 8, 2] | [7 | 8, 2, _] => WireType::Struct,
        // DECIMAL, and the algorithm of GEOGRAPHY.
        [5, 1 | 2] | [18, 2] => WireType::Integer,
        // Whether a time is in UTC, and whether an INTEGER is signed.
        [7 | 8, 1] | [10, 2] => WireType::Bool,
        // The width of an INTEGER, and the version of a VARIANT.
        [10 | 16, 1] => WireType::Byte,
        // The reference system of GEOMETRY and GEOGRAPHY.
        [17 | 18, 1] => WireType::Binary,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: &[u8] = b"\x35\x00\x18\x01a\x15\x02\x00";
    const LEAF: &[u8] = b"\x15\x04\x25\x00\x18\x01a\x00";

    fn refusal(elements: &[&[u8]]) -> Option<String> {
        let count = [elements.len() as u8 | 0x80, (elements.len() >> 7) as u8];
        check_schema(&[b"\x15\x02\x19\xfc", &count[..], &elements.concat()].concat()).err().map(|it| it.to_string())
    }

    #[test]
    fn groups_nest_up_to_the_limit() {
        let chain = |groups: usize| [vec![GROUP; groups], vec![LEAF]].concat();
        assert_eq!(refusal(&chain(GROUPS_MAX)), None);
        assert_eq!(refusal(&chain(GROUPS_MAX).repeat(3)), None, "the depth of a finished group does not count");
        assert!(refusal(&chain(GROUPS_MAX + 1)).unwrap().contains("levels deep"));
    }

    #[test]
    fn a_field_that_declares_another_type_is_refused() {
        let children_as_binary = b"\x35\x00\x18\x01a\x18\x02ab\x00";
        let scale_as_binary = b"\x48\x01a\x6c\x5c\x18\x01a\x00\x00\x00";
        for element in [&children_as_binary[..], scale_as_binary] {
            assert!(refusal(&[GROUP, element]).unwrap().contains("malformed"));
        }
    }
}
