//! Generated files in local spellings answer every query as their twins in standard spelling do.

use chrono::{DateTime, NaiveDateTime};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::mesh::Mesh;
use super::seeds;

const DAYS: [&str; 5] = ["%m/%d/%Y", "%-d.%-m.%Y", "%d-%b-%Y", "%B %-d, %Y", "%Y/%m/%d"];
const CLOCKS: [&str; 3] = ["%-H:%M:%S", "%-I:%M %p", "%H:%M"];
const PLACEHOLDERS: [&str; 5] = ["", "NA", "n/a", "-", "#DIV/0!"];

const QUERIES: [&str; 9] = [
    "SELECT * FROM T ORDER BY day, clock, amount, id",
    "SELECT min(day), max(seen), min(clock), max(amount), sum(n), count(n) FROM T",
    "SELECT count(DISTINCT amount), sum(amount), count(DISTINCT day) FROM T",
    "SELECT day, count(*) FROM T GROUP BY ROLLUP (day) ORDER BY 1, 2",
    "SELECT id FROM T WHERE day >= '2026-01-01' AND amount > 0 OR clock < '09:00:00' ORDER BY id",
    "SELECT month(day), seen + INTERVAL 1 DAY, day + clock, n / 2 FROM T ORDER BY id",
    "SELECT count(*) FROM T a JOIN T b USING (day)",
    "SELECT id, rank() OVER (PARTITION BY year(day) ORDER BY amount) FROM T ORDER BY id",
    "SELECT array_sort(list(day))[2], CAST(max(day) AS VARCHAR), strptime(max(day), '%m/%d/%Y') FROM T",
];

/// Returns a number of quarters with a sign and marks.
fn spell_amount(quarters: i64, has_commas: bool, sign: usize) -> String {
    let (whole, cents) = (quarters.abs() / 4, quarters.abs() % 4 * 25);
    let (thousands, decimal) = if has_commas { ('.', ',') } else { (',', '.') };
    let digits = match whole {
        ..1000 => format!("{whole}{decimal}{cents:02}"),
        _ => format!("{}{thousands}{:03}{decimal}{cents:02}", whole / 1000, whole % 1000),
    };
    match (quarters < 0, sign) {
        (true, 0) => format!("{digits}-"),
        (true, _) => format!("−{digits}"),
        (false, 0) => format!("+{digits}"),
        (false, _) => digits,
    }
}

/// Returns the rows in a local spelling, and the same as SQL values.
fn generate(random: &mut StdRng) -> (Vec<[String; 6]>, String) {
    let (day, clock) = (*DAYS.choose(random).unwrap(), *CLOCKS.choose(random).unwrap());
    let (has_commas, sign) = (random.random(), random.random_range(0..2));
    let (mut rows, mut values) = (Vec::new(), Vec::new());
    for id in 0..30 {
        // The first row is on the 20th, which shows the order of day and month.
        let minutes = 29_481_120 + if id == 0 { 0 } else { random.random_range(-90_000..90_000) };
        let time: NaiveDateTime = DateTime::from_timestamp(minutes * 60, 0).unwrap().naive_utc();
        let (quarters, n) = (random.random_range(-9_000..9_000) | 1, random.random_range(0..200));
        let missing = (id % 7 == 3).then(|| (*PLACEHOLDERS[usize::from(id == 3)..].choose(random).unwrap()).to_owned());
        values.push(format!(
            "({id}, DATE '{}', TIMESTAMP '{time}', TIME '{}', {}::DOUBLE, {})",
            time.date(),
            time.time(),
            quarters as f64 / 4.0,
            missing.as_ref().map_or(n.to_string(), |_| "NULL".into())
        ));
        let [day, seen, clock] = [day, &format!("{day} {clock}"), clock].map(|format| time.format(format).to_string());
        rows.push([
            id.to_string(),
            day,
            seen,
            clock,
            spell_amount(quarters, has_commas, sign),
            missing.unwrap_or(n.to_string()),
        ]);
    }
    (rows, format!("(VALUES {}) v(id, day, seen, clock, amount, n)", values.join(", ")))
}

#[tokio::test]
async fn a_file_its_table_and_its_export_answer_as_the_typed_twin() {
    for seed in seeds::sample_of(2, 0..100) {
        let (mesh, (rows, values)) = (Mesh::new(2), generate(&mut StdRng::seed_from_u64(seed)));
        let csv = rows.iter().map(|row| format!("\"{}\"\n", row.join("\",\""))).collect::<String>();
        mesh.put("b/t.csv", format!("id,day,seen,clock,amount,n\n{csv}"));
        let object = |[id, day, seen, clock, amount, n]: &[String; 6]| {
            let members = serde_json::json!({"day": day, "seen": seen, "clock": clock, "amount": amount, "n": n});
            format!("{{\"id\": {id}, \"all\": [{members}]}}\n")
        };
        mesh.put("b/t.jsonl", rows.iter().map(object).collect::<String>());
        for sql in [
            &format!("CREATE TABLE s.twin AS FROM {values}"),
            "CREATE TABLE s.loaded AS FROM 'b/t.csv'",
            "COPY (FROM 'b/t.csv') TO 'b/t.parquet'",
            "CREATE VIEW s.nested AS SELECT id, e.day AS day, e.seen AS seen, e.clock AS clock, e.amount AS amount, \
             e.n AS n FROM (SELECT id, \"all\"[1] AS e FROM 'b/t.jsonl')",
        ] {
            mesh.lines(sql).await;
        }
        for query in QUERIES {
            let on = |table: &str| format!("{query} ").replace(" T ", &format!(" {table} "));
            let wanted = mesh.lines(&on("s.twin")).await;
            for table in ["'b/t.csv'", "s.loaded", "'b/t.parquet'", "s.nested"] {
                assert_eq!(mesh.lines(&on(table)).await, wanted, "seed {seed}, {table}: {query}");
            }
        }
    }
}
