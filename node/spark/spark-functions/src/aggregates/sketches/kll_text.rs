//! Describes a KLL sketch in the lines that Spark prints.

use super::kll::{ItemType, KllSketch, LEVEL_ITEMS_MIN};
use crate::cast::{double_text, float_text};

/// `bytes` are those that the sketch was read from.
pub(super) fn describe(sketch: &KllSketch, of: ItemType, bytes: &[u8]) -> String {
    const SORTED_FLAG: u8 = 2;
    // DataSketches has fitted these curves to the errors of ranks.
    let error = |factor: f64, power| format!("{:.3}%", 100.0 * factor / f64::from(sketch.size_min).powf(power));
    let value = |item: i64| match of {
        _ if sketch.count == 0 => "NaN".into(),
        ItemType::Long => item.to_string(),
        ItemType::Float => float_text(f32::from_bits(of.flip(item) as u32)),
        ItemType::Double => double_text(f64::from_bits(of.flip(item) as u64)),
    };
    let (levels, retained) = (sketch.levels.len(), sketch.retained());
    let lines: [(&str, &dyn std::fmt::Display); _] = [
        ("K", &sketch.size),
        ("Dynamic min K", &sketch.size_min),
        ("M", &LEVEL_ITEMS_MIN),
        ("N", &sketch.count),
        ("Epsilon", &error(2.296, 0.9723)),
        ("Epsilon PMF", &error(2.446, 0.9433)),
        ("Empty", &(sketch.count == 0)),
        ("Estimation Mode", &(levels > 1)),
        ("Levels", &levels),
        ("Level 0 Sorted", &bytes.get(3).is_some_and(|flags| flags & SORTED_FLAG != 0)),
        ("Capacity Items", &sketch.capacity),
        ("Retained Items", &retained),
        ("Free Space", &(sketch.capacity - retained)),
        ("ReadOnly", &false),
        ("Updatable Storage Bytes", &(24 + 4 * levels + of.width() * (sketch.capacity + 2))),
        ("Compact Storage Bytes", &bytes.len()),
        ("Min Item", &value(sketch.least)),
        ("Max Item", &value(sketch.greatest)),
    ];
    let lines = lines.map(|(name, value)| format!("   {name:23}: {value}\n")).concat();
    format!("\n### KllKll{of:?}sSketch Summary:\n{lines}### End sketch summary\n")
}
