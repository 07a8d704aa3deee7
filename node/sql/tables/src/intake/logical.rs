//! Writes the logical types of Avro, Kafka Connect and Debezium as JSON that needs no schema.

use chrono::DateTime;
use data_encoding::HEXLOWER;

pub(super) const MS: i64 = 1_000_000;
pub(super) const US: i64 = 1_000;
pub(super) const SECOND: i64 = 1_000 * MS;
pub(super) const DAY: i64 = 86_400 * SECOND;

/// A decimal of more bytes is left as bytes. These hold a thousand digits.
const DECIMAL_BYTES_MAX: usize = 420;

/// A decimal of a greater scale is written with an exponent.
const SCALE_MAX: usize = 100;

/// The name of Debezium's struct of a scale and bytes.
pub(super) const VARIABLE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";

/// What a whole number counts. Units are in ns.
#[derive(Debug, Clone, Copy)]
pub(super) enum Counted {
    Days,
    /// Since midnight, or a length of time.
    Time(i64),
    Timestamp(i64),
}

impl Counted {
    pub(super) fn of_name(name: &str) -> Option<Self> {
        let own = ["io.debezium.time.", "org.apache.kafka.connect.data."].iter().find_map(|it| name.strip_prefix(it));
        Some(match (own, name.trim_start_matches("local-")) {
            (Some("Date"), _) | (_, "date") => Self::Days,
            (Some("Time"), _) | (_, "time-millis") => Self::Time(MS),
            (Some("MicroTime" | "MicroDuration"), _) | (_, "time-micros") => Self::Time(US),
            (Some("NanoTime" | "NanoDuration"), _) => Self::Time(1),
            (Some("Timestamp"), _) | (_, "timestamp-millis") => Self::Timestamp(MS),
            (Some("MicroTimestamp"), _) | (_, "timestamp-micros") => Self::Timestamp(US),
            (Some("NanoTimestamp"), _) | (_, "timestamp-nanos") => Self::Timestamp(1),
            _ => return None,
        })
    }

    /// Returns ISO 8601. What has no such form gets a text that no column of times takes.
    pub(super) fn text(self, count: i64) -> String {
        let (Self::Time(unit) | Self::Timestamp(unit)) = self else {
            let time = DateTime::from_timestamp(count.saturating_mul(86_400), 0);
            return time.map_or_else(|| format!("{count} days"), |time| time.date_naive().to_string());
        };
        let ns = i128::from(count) * i128::from(unit);
        let (seconds, rest) = (ns.div_euclid(SECOND.into()), ns.rem_euclid(SECOND.into()));
        match (self, i64::try_from(seconds).ok().and_then(|seconds| DateTime::from_timestamp(seconds, rest as u32))) {
            (Self::Timestamp(_), Some(time)) => time.naive_utc().to_string(),
            (_, Some(time)) if (0..86_400).contains(&seconds) => time.time().to_string(),
            (Self::Time(_), _) => {
                let (sign, seconds, rest) =
                    (if ns < 0 { "-" } else { "" }, ns.abs() / i128::from(SECOND), ns.abs() % i128::from(SECOND));
                let clock =
                    format!("{sign}{:02}:{:02}:{:02}.{rest:09}", seconds / 3_600, seconds / 60 % 60, seconds % 60);
                clock.trim_end_matches('0').trim_end_matches('.').to_owned()
            }
            _ => format!("{ns} ns"),
        }
    }
}

/// Returns the JSON of a two's complement with the highest byte first, divided by ten to the `scale`.
pub(super) fn decimal_json(bytes: &[u8], scale: i64) -> String {
    if bytes.is_empty() || bytes.len() > DECIMAL_BYTES_MAX {
        return quoted(&bytes_text(bytes));
    }
    let (is_negative, mut size) = (bytes[0] >= 0x80, bytes.to_vec());
    if is_negative {
        let mut carries = true;
        for byte in size.iter_mut().rev() {
            (*byte, carries) = (!*byte).overflowing_add(carries.into());
        }
    }
    let places = usize::try_from(scale).ok().filter(|places| *places <= SCALE_MAX);
    let mut backwards = Vec::new();
    while backwards.len() <= places.unwrap_or(0) || size.iter().any(|byte| *byte != 0) {
        let mut rest = 0_u16;
        for byte in &mut size {
            let both = rest << 8 | u16::from(*byte);
            (*byte, rest) = ((both / 10) as u8, both % 10);
        }
        backwards.push(char::from(b'0' + rest as u8));
    }
    if let Some(places @ 1..) = places {
        backwards.insert(places, '.');
    }
    backwards.extend(is_negative.then_some('-'));
    let number: String = backwards.iter().rev().collect();
    if places.is_some() { number } else { format!("{number}e{}", scale.saturating_neg()) }
}

/// Returns the text that every column of bytes takes.
pub(super) fn bytes_text(bytes: &[u8]) -> String {
    format!("\\x{}", HEXLOWER.encode(bytes))
}

/// Returns a text as JSON.
pub(super) fn quoted(text: &str) -> String {
    serde_json::to_string(text).unwrap_or_default()
}
