//! The invented taxi trips and logs that the manual's examples read. They are the same on every machine.

use std::fmt::Write;
use std::fs;
use std::path::Path;

use shoal_cli::failure::Failure;

const MONTHS: [(u32, u32); 3] = [(1, 31), (2, 28), (3, 31)];
const TRIPS_A_DAY: u32 = 400;
const LINES_A_DAY: u32 = 48;

/// Each with its fare for a kilometre, in cents. One that stands twice has twice the trips.
const CITIES: [(&str, u32); 6] =
    [("Berlin", 230), ("Berlin", 230), ("Lisbon", 110), ("Oslo", 310), ("Rome", 160), ("Rome", 160)];
const ZONES: [&str; 5] = ["airport", "centre", "harbour", "north", "south"];

/// Writes `trips/` and `logs/` below `dir`, and returns the folders. It touches none that has other files.
pub(crate) fn write(dir: &Path) -> Result<[&'static str; 2], Failure> {
    let folders = [("trips", MONTHS.map(trips)), ("logs", MONTHS.map(log))];
    for (folder, files) in &folders {
        let is_ours = |it: &fs::DirEntry| {
            files.iter().any(|(name, text)| {
                it.file_name() == name.as_str() && fs::read(it.path()).is_ok_and(|it| it == text.as_bytes())
            })
        };
        let path = dir.join(folder);
        if fs::read_dir(&path).into_iter().flatten().flatten().any(|it| !is_ours(&it)) {
            let what = format!("'{}' has other files than the sample's", path.display());
            return Err(Failure::request(what, "name another directory: shoal generate sample DIR"));
        }
    }
    for (folder, files) in &folders {
        let path = dir.join(folder);
        fs::create_dir_all(&path).map_err(|error| Failure::file("make the directory", &path, &error))?;
        for (file, text) in files.iter().map(|(name, text)| (path.join(name), text)) {
            fs::write(&file, text).map_err(|error| Failure::file("write", &file, &error))?;
        }
    }
    Ok(folders.map(|(folder, _)| folder))
}

/// Returns a generator of numbers below a bound.
fn numbers(seed: &str) -> impl FnMut(u32) -> u32 + use<> {
    let mut bytes = blake3::Hasher::new().update(seed.as_bytes()).finalize_xof();
    move |bound| {
        let mut number = [0; 4];
        bytes.fill(&mut number);
        u32::from_le_bytes(number) % bound
    }
}

fn trips((month, days): (u32, u32)) -> (String, String) {
    let name = format!("2026-{month:02}.csv");
    let (mut below, mut text) = (numbers(&name), String::from("id,day,city,zone,km,fare\n"));
    for trip in 0..days * TRIPS_A_DAY {
        let (id, day) = (month * 100_000 + trip, 1 + trip / TRIPS_A_DAY);
        let ((city, rate), zone) = (CITIES[below(6) as usize], ZONES[below(5) as usize]);
        let tenths = 8 + below(40) + below(40) + if zone == "airport" { 150 } else { 0 };
        let cents = 300 + tenths * rate / 10 + below(200);
        let (km, fare) = (f64::from(tenths) / 10.0, f64::from(cents) / 100.0);
        let _ = writeln!(text, "{id},2026-{month:02}-{day:02},{city},{zone},{km:.1},{fare:.2}");
    }
    (name, text)
}

fn log((month, days): (u32, u32)) -> (String, String) {
    let name = format!("2026-{month:02}.log");
    let (mut below, mut text) = (numbers(&name), String::new());
    for line in 0..days * LINES_A_DAY {
        let (day, hour, minute) = (1 + line / LINES_A_DAY, line % LINES_A_DAY / 2, line % 2 * 30 + below(30));
        let event = match below(100) {
            0 => "ERROR payment declined",
            1..6 => "WARN no driver nearby",
            _ => "INFO trip booked",
        };
        let (city, _) = CITIES[below(6) as usize];
        let _ = writeln!(text, "2026-{month:02}-{day:02}T{hour:02}:{minute:02}:00Z {event} in {city}");
    }
    (name, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_is_made_again_but_never_among_other_files() {
        let dir = tempfile::tempdir().unwrap();
        assert!(write(dir.path()).is_ok() && write(dir.path()).is_ok());
        let own = dir.path().join("trips/2026-01.csv");
        fs::write(&own, "mine").unwrap();
        assert!(write(dir.path()).is_err());
        assert_eq!(fs::read_to_string(own).unwrap(), "mine");
    }
}
