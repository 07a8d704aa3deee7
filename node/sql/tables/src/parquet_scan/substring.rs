//! Finds the texts that contain a piece of a `LIKE` pattern, with one search over many of them.
//!
//! The texts of a page or a dictionary lie one after the other in a buffer. Searching that is several times as fast as
//! searching each text, and the pattern itself then sees only the texts that have the piece.

use arrow::array::{Array, ByteView, MAX_INLINE_VIEW_LEN, StringViewArray};
use arrow::buffer::BooleanBuffer;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, LikeExpr, Literal};
use memchr::memmem::Finder;

/// A shorter piece is in too many texts.
const PIECE_BYTES_MIN: usize = 3;

/// A search goes on for so many bytes behind a text, if that follows the one before within [`GAP_BYTES_MAX`].
const AHEAD_BYTES: usize = 8 << 10;
const GAP_BYTES_MAX: usize = 64;

/// The longest piece without wildcards in the pattern of `column [NOT] LIKE '…'`.
#[derive(Debug, Clone)]
pub(super) struct RequiredSubstring {
    finder: Box<Finder<'static>>,
    pub is_negated: bool,
    /// Whether every text with the piece matches the pattern.
    pub is_sufficient: bool,
    /// The pattern's pieces, if `%` is its only wildcard. Arrow would compile a regular expression for each batch.
    pub sequence: Option<PieceSequence>,
}

/// The pieces before, between and after the `%` of a pattern that has some.
#[derive(Debug, Clone)]
pub(super) struct PieceSequence(Vec<Finder<'static>>);

impl PieceSequence {
    pub(super) fn matches(&self, text: &str) -> bool {
        let [first, inner @ .., last] = &self.0[..] else { return false };
        let between = text.as_bytes().strip_prefix(first.needle()).and_then(|rest| rest.strip_suffix(last.needle()));
        between
            .and_then(|text| {
                inner.iter().try_fold(text, |rest, piece| Some(&rest[piece.find(rest)? + piece.needle().len()..]))
            })
            .is_some()
    }
}

/// The last search in a buffer. The piece begins nowhere from `start` up to `end`, and at `end` if it `has_found`.
#[derive(Default)]
struct LastSearch {
    buffer: u32,
    start: usize,
    end: usize,
    has_found: bool,
}

impl RequiredSubstring {
    /// Returns `None` for any other condition, and for patterns that only compare the start or the end of a text.
    pub(super) fn of(condition: &dyn PhysicalExpr) -> Option<Self> {
        let like = condition.downcast_ref::<LikeExpr>().filter(|like| !like.case_insensitive())?;
        like.expr().downcast_ref::<Column>()?;
        Self::of_pattern(like.pattern().downcast_ref::<Literal>()?.value().try_as_str()??, like.negated())
    }

    fn of_pattern(pattern: &str, is_negated: bool) -> Option<Self> {
        let pieces: Vec<&str> = pattern.split(['%', '_']).collect();
        let piece = pieces.iter().max_by_key(|piece| piece.len()).filter(|piece| piece.len() >= PIECE_BYTES_MIN)?;
        (pieces.len() > 2 && !pattern.contains('\\')).then(|| Self {
            finder: Box::new(Finder::new(piece).into_owned()),
            is_negated,
            is_sufficient: pattern == format!("%{piece}%"),
            sequence: (!pattern.contains('_'))
                .then(|| PieceSequence(pieces.iter().map(|it| Finder::new(it).into_owned()).collect())),
        })
    }

    /// Returns which texts contain the piece. What it says of NULLs means nothing.
    pub(super) fn find_in(&self, texts: &StringViewArray) -> BooleanBuffer {
        let (views, buffers, piece_bytes) = (texts.views(), texts.data_buffers(), self.finder.needle().len());
        let (mut last, mut last_text_end) = (LastSearch::default(), 0);
        BooleanBuffer::collect_bool(texts.len(), |row| {
            let view = ByteView::from(views[row]);
            let (start, length) = (view.offset as usize, view.length as usize);
            if length < piece_bytes {
                return false;
            }
            if view.length <= MAX_INLINE_VIEW_LEN {
                return self.finder.find(texts.value(row).as_bytes()).is_some();
            }
            // The piece must begin before this place to end within the text.
            let (end, beginnings_end) = (start + length, start + length - piece_bytes + 1);
            let is_known = last.buffer == view.buffer_index
                && last.start <= start
                && last.end >= if last.has_found { start } else { beginnings_end };
            if !is_known {
                let buffer = &buffers[view.buffer_index as usize];
                let ahead = if start.wrapping_sub(last_text_end) <= GAP_BYTES_MAX { AHEAD_BYTES } else { 0 };
                let searched = &buffer[start..buffer.len().min(end + ahead)];
                let found = self.finder.find(searched);
                let end = start + found.unwrap_or(searched.len() - piece_bytes + 1);
                last = LastSearch { buffer: view.buffer_index, start, end, has_found: found.is_some() };
            }
            last_text_end = end;
            last.has_found && last.end < beginnings_end
        })
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{AsArray, StringViewBuilder, UInt32Array};
    use arrow::compute::{like, take};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_piece_is_the_longest_one_of_a_pattern_that_needs_a_search() {
        let piece = |pattern| {
            let substring = RequiredSubstring::of_pattern(pattern, false)?;
            Some((String::from_utf8_lossy(substring.finder.needle()).into_owned(), substring.is_sufficient))
        };
        assert_eq!(piece("%abc%"), Some(("abc".into(), true)));
        assert_eq!(piece("%abc%defg%"), Some(("defg".into(), false)));
        assert_eq!(piece("_abc%"), Some(("abc".into(), false)));
        for pattern in ["abc", "abc%", "%abc", "%ab%", "%abc\\%def%"] {
            assert_eq!(piece(pattern), None, "{pattern}");
        }
    }

    proptest! {
        #[test]
        fn a_sequence_of_pieces_matches_what_like_does(
            texts in prop::collection::vec("[aé]{0,12}\n?a?", 30),
            pattern in "[aé%]{0,2}%[aé]{3}%[aé%]{0,3}",
        ) {
            let sequence = RequiredSubstring::of_pattern(&pattern, false).unwrap().sequence.unwrap();
            let expected = like(&StringViewArray::from(texts.clone()), &StringViewArray::new_scalar(pattern)).unwrap();
            prop_assert!(texts.iter().map(|text| sequence.matches(text)).eq(expected.values()));
        }

        #[test]
        fn texts_in_any_order_and_buffers_are_searched_each_for_itself(
            texts in prop::collection::vec("[ab]{0,30}", 1..60),
            order in prop::collection::vec(0..1000_u32, 0..60),
            piece in "[ab]{3,6}",
            buffer_bytes in 20..2000_u32,
        ) {
            let mut builder = StringViewBuilder::new().with_fixed_block_size(buffer_bytes);
            texts.iter().for_each(|text| builder.append_value(text));
            let count = texts.len() as u32;
            let rows = UInt32Array::from_iter_values((0..count).chain(order.iter().map(|row| row % count)));
            let texts = take(&builder.finish(), &rows, None).unwrap();
            let found = RequiredSubstring::of_pattern(&format!("%{piece}%"), false).unwrap().find_in(texts.as_string_view());
            let expected: Vec<_> = texts.as_string_view().iter().flatten().map(|text| text.contains(&piece)).collect();
            prop_assert_eq!(found.iter().collect::<Vec<_>>(), expected);
        }
    }
}
