//! Reads and writes the value of the setting `TimeZone`.

use shoal_types::{Error, ErrorCode, Result};

use super::SqlDialect;

/// Returns a zone as Arrow names it; `None` for UTC.
///
/// A plain number counts hours east of Greenwich. PostgreSQL counts all other offsets west, as POSIX does.
pub(super) fn parse_zone(text: &str, dialect: SqlDialect) -> Result<Option<String>> {
    let upper = text.trim().to_ascii_uppercase();
    if ["UTC", "GMT", "Z", "ZULU", "UCT", "UNIVERSAL"].contains(&upper.trim_start_matches("ETC/")) {
        return Ok(None);
    }
    if let Some(zone) = chrono_tz::TZ_VARIANTS.iter().find(|zone| zone.name().eq_ignore_ascii_case(&upper)) {
        return Ok(Some(zone.name().to_owned()));
    }
    let minutes_east = match (upper.parse::<f64>(), dialect) {
        (Ok(hours), _) => Some(hours * 60.0),
        (_, SqlDialect::Shoal) => minutes(&upper),
        (_, SqlDialect::Postgres) => {
            let offset = upper.rsplit('>').next().unwrap_or_default();
            minutes(offset.trim_start_matches("UTC").trim_start_matches("GMT")).map(|west| -west)
        }
    };
    let Some(east) = minutes_east.filter(|east| east.abs() < 16.0 * 60.0) else {
        let hint = "name a region, as in 'Europe/Berlin', or the hours east of UTC, as in -8";
        return Err(
            Error::invalid(format!("there is no time zone '{text}'"), hint).with_code(ErrorCode::UndefinedTimeZone)
        );
    };
    let (sign, whole) = (if east < 0.0 { '-' } else { '+' }, east.abs().round() as u32);
    Ok((whole > 0).then(|| format!("{sign}{:02}:{:02}", whole / 60, whole % 60)))
}

/// Returns the text that [`parse_zone`] reads as this zone.
pub(super) fn shown_zone(zone: Option<&str>, dialect: SqlDialect) -> String {
    let zone = zone.unwrap_or("UTC");
    match (zone.trim_end_matches(":00").split_at_checked(1), dialect) {
        (Some(("+", offset)), SqlDialect::Postgres) => format!("<+{offset}>-{offset}"),
        (Some(("-", offset)), SqlDialect::Postgres) => format!("<-{offset}>+{offset}"),
        _ => zone.to_owned(),
    }
}

/// Reads `+5:30` or `-08`.
pub(super) fn minutes(offset: &str) -> Option<f64> {
    let (sign, unsigned) = offset.strip_prefix('-').map_or((1.0, offset), |rest| (-1.0, rest));
    let (hours, minutes) = unsigned.split_once(':').unwrap_or((unsigned, "0"));
    let (hours, minutes) = (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok().filter(|it| *it < 60)?);
    Some(sign * (f64::from(hours) * 60.0 + f64::from(minutes)))
}
