//! Tests that a cutter which spills gives the same chunks.

use bytes::Bytes;
use proptest::prelude::*;
use shoal_types::Format;

use super::{CutLimits, cutter};

const SMALL: CutLimits = CutLimits { target_bytes: 100, max_bytes: 400, min_bytes: 10 };

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn the_chunks_do_not_depend_on_what_was_spilled(pieces in prop::collection::vec(("[a-z,\"\n]{0,90}", any::<bool>()), 0..30)) {
        for format in [Format::Bytes, Format::Text, Format::Csv, Format::Zstd] {
            let (mut plain, mut spilling) = (cutter("b/x", format, SMALL), cutter("b/x", format, SMALL));
            let (mut expected, mut chunks) = (Vec::new(), Vec::new());
            for (text, spills) in &pieces {
                let piece = Bytes::from(text.clone());
                expected.extend(plain.push(piece.clone()).unwrap());
                if *spills {
                    spilling.spill(&[piece]).unwrap();
                    prop_assert_eq!(spilling.memory().held_bytes, 0);
                } else {
                    chunks.extend(spilling.push(piece).unwrap());
                }
            }
            expected.extend(plain.finish().unwrap());
            chunks.extend(spilling.finish().unwrap());
            prop_assert_eq!(chunks, expected);
        }
    }
}
