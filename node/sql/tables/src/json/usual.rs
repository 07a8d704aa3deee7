//! Reads the usual JSON values in one step: texts without escapes, and numbers without sign and exponent.
//!
//! Each reader takes valid UTF-8 that begins with a value, and returns the value and its length. It returns `None` for
//! all that is unusual or wrong, which the [parser](super::JsonParser) then reads.

/// A word whose bytes are all 1.
const ONES: u64 = u64::MAX / 0xff;

#[inline]
pub(super) fn text(bytes: &[u8]) -> Option<(&[u8], usize)> {
    let rest = bytes.strip_prefix(b"\"")?;
    let length = find_stop(rest)?;
    (rest[length] == b'"').then(|| (&rest[..length], length + 2))
}

#[inline]
pub(super) fn integer(bytes: &[u8]) -> Option<(i64, usize)> {
    // Eighteen digits cannot overflow.
    let length = whole_digits(bytes).filter(|length| *length <= 18 && ends_member(bytes, *length))?;
    Some((bytes[..length].iter().fold(0, |high, digit| high * 10 + i64::from(digit - b'0')), length))
}

/// Reads a text or a number, for its length alone.
#[inline]
pub(super) fn any(bytes: &[u8]) -> Option<((), usize)> {
    if bytes.first() == Some(&b'"') {
        return text(bytes).map(|(_, length)| ((), length));
    }
    let mut length = whole_digits(bytes)?;
    if bytes.get(length) == Some(&b'.') {
        length += 1 + Some(digits(&bytes[length + 1..])).filter(|places| *places > 0)?;
    }
    ends_member(bytes, length).then_some(((), length))
}

#[inline]
fn ends_member(bytes: &[u8], at: usize) -> bool {
    matches!(bytes.get(at), Some(b',' | b'}'))
}

/// Returns the number of digits at the start, unless there are none or they have a leading zero.
#[inline]
fn whole_digits(bytes: &[u8]) -> Option<usize> {
    Some(digits(bytes)).filter(|length| *length == 1 || *length > 1 && bytes[0] != b'0')
}

/// Counts the digits at the start, eight at a time.
#[inline]
fn digits(bytes: &[u8]) -> usize {
    let (words, rest) = bytes.as_chunks();
    for (at, word) in words.iter().enumerate() {
        let values = u64::from_le_bytes(*word) ^ (ONES * u64::from(b'0'));
        // The sum sets the top bit of a value of ten or more. Only such a byte carries into the next.
        let others = (values.wrapping_add(ONES * (0x80 - 10)) | values) & (ONES << 7);
        if others != 0 {
            return at * 8 + others.trailing_zeros() as usize / 8;
        }
    }
    words.len() * 8 + rest.iter().take_while(|byte| byte.is_ascii_digit()).count()
}

/// Compares as the method of slices does, but without a call if `start` is as short as most names.
#[inline]
pub(super) fn starts_with(bytes: &[u8], start: &[u8]) -> bool {
    let Some(bytes) = bytes.get(..start.len()) else { return false };
    match start.len() {
        4..8 => bytes.first_chunk::<4>() == start.first_chunk() && bytes.last_chunk::<4>() == start.last_chunk(),
        8..=16 => bytes.first_chunk::<8>() == start.first_chunk() && bytes.last_chunk::<8>() == start.last_chunk(),
        _ => bytes == start,
    }
}

/// Returns the offset of the first quote, backslash or newline.
#[inline]
pub(super) fn find_stop(bytes: &[u8]) -> Option<usize> {
    // Most texts are short, and a call costs more than looking at their bytes eight at a time.
    for (at, word) in bytes.as_chunks().0.iter().take(3).enumerate() {
        let equal = |byte: u8| {
            let zeros = u64::from_le_bytes(*word) ^ (ONES * u64::from(byte));
            zeros.wrapping_sub(ONES) & !zeros & (ONES << 7)
        };
        let stops = equal(b'"') | equal(b'\\') | equal(b'\n');
        if stops != 0 {
            return Some(at * 8 + stops.trailing_zeros() as usize / 8);
        }
    }
    memchr::memchr3(b'"', b'\\', b'\n', bytes)
}

#[cfg(test)]
mod tests {
    use arrow::array::ArrayRef;
    use arrow::datatypes::{DataType, Field, Fields};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::json::{JsonParser, MemberColumns, NewMembers};

    const NAME: &str = r#""(n|n|s|s|x|y|\\u006e|long_name_[ns]|a_very_long_name_[ns])" ?: ?"#;
    const VALUE: &str = r#"[0-9]{1,3}|[1-9][0-9]{0,20}|-?[0-9]{1,9}(\.[0-9]{0,9})?(e1| |x)?|"[aé,]{0,30}"|"a{0,30}(\\"|\\n|\n)b"|null|\[1,2\]"#;

    fn columns() -> MemberColumns {
        let types = [("n", DataType::Int64), ("s", DataType::Utf8View), ("long_name_s", DataType::Utf8View)];
        let fields: Fields = types.into_iter().map(|(name, data_type)| Field::new(name, data_type, true)).collect();
        MemberColumns::of_rows(&fields, &NewMembers::None, |_| false)
    }

    /// Returns an object's values and its end, or the error.
    fn read(columns: &mut MemberColumns, mut parser: JsonParser<'_>) -> Result<(Vec<ArrayRef>, usize), String> {
        let read = columns.push(&mut parser, 0).map(|()| (columns.finish().unwrap(), parser.at()));
        columns.truncate(0);
        read.map_err(|error| format!("{error:?}"))
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 128, ..ProptestConfig::default() })]

        #[test]
        fn usual_values_and_known_names_are_read_as_any_others(
            names in prop::collection::vec(NAME, 4),
            objects in prop::collection::vec(prop::collection::vec((prop::option::weighted(0.2, NAME), VALUE), 0..4), 1..9),
        ) {
            let mut knowing = columns();
            for members in objects {
                let member = |((own, value), name): ((Option<String>, String), &String)| own.unwrap_or(name.clone()) + &value;
                let whole = format!("{{{}}}", members.into_iter().zip(&names).map(member).collect::<Vec<_>>().join(","));
                for object in [&whole[..], &whole[..whole.len() - 1]] {
                    // New columns know no names, and a parser without valid text takes no value as usual.
                    let plain = read(&mut columns(), JsonParser::new(object.as_bytes()));
                    prop_assert_eq!(read(&mut knowing, JsonParser::with_valid(object.as_bytes(), object)), plain);
                }
            }
        }
    }

    #[test]
    fn words_are_searched_as_their_bytes_are() {
        for (at, byte) in (0..27).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
            let mut bytes = [b'9'; 27];
            bytes[at] = byte;
            assert_eq!(digits(&bytes), if byte.is_ascii_digit() { 27 } else { at });
            assert_eq!(find_stop(&bytes), b"\"\\\n".contains(&byte).then_some(at));
            let length = usize::from(byte) % 29;
            assert_eq!(starts_with(&bytes, &[b'9'; 28][..length]), bytes.starts_with(&[b'9'; 28][..length]));
        }
    }
}
