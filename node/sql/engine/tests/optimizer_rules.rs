//! An optimizer rule never changes an answer. Each query is compared with one in which the rule cannot apply.

use std::collections::BTreeSet;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use shoal_engine::internals::planning_state;

use super::mesh::Mesh;
use super::seeds;

const ROWS: &str = "k,m,v,word\n1,1,10,a\n1,2,,b\n1,3,5,c\n2,2,7,\n2,3,7,e\n3,3,1,f\n,1,4,g\n3,,2,h\n";

/// Each maps the integer columns `k`, `m` and `v` of `S` to three others, so that any can follow any other.
const STEPS: [&str; 22] = [
    "SELECT k, min(m), count(*) FROM S GROUP BY k",
    "SELECT k, m, sum(v) FROM S GROUP BY k, m",
    "SELECT k, m, max(v) FROM S GROUP BY CUBE (1, 2)",
    "SELECT count(*), count(m), max(v) FROM S",
    "SELECT DISTINCT k, k + 1, 0 FROM S",
    "SELECT DISTINCT ON (k) k, m, v FROM S ORDER BY k, m DESC, v",
    "SELECT row_number() OVER (ORDER BY k, m, v), k, m FROM S",
    "SELECT k, sum(v) OVER (PARTITION BY k ORDER BY m), v FROM S",
    "SELECT k, count(*) OVER (ORDER BY k), v FROM S",
    "SELECT k, m, lag(v) OVER (PARTITION BY k ORDER BY m, v) FROM S",
    "SELECT s.k, o.m, s.v FROM S s JOIN 'b/t.csv' o ON s.k = o.k",
    "SELECT s.k, s.m, o.v FROM 'b/t.csv' o LEFT JOIN S s ON s.k = o.k",
    "SELECT o.k, o.m, o.v FROM 'b/t.csv' o JOIN S s ON s.k = o.k",
    "SELECT k, m, v FROM 'b/t.csv' WHERE k IN (SELECT k FROM S)",
    "SELECT k, unnest([m, v]), v FROM S",
    "SELECT k, m, v FROM S UNION SELECT m, k, v FROM S",
    "SELECT k, m, v FROM S UNION ALL SELECT 1, m, v FROM S",
    "SELECT k / 2, -m, v FROM S",
    "SELECT k, m, v FROM S WHERE k = 1",
    "SELECT k, m, v FROM S WHERE k = m OR v IS NULL",
    "SELECT k, m, v FROM S ORDER BY k, m DESC, v LIMIT 5",
    "SELECT k, m, v FROM S ORDER BY v DESC, m, k LIMIT 3 OFFSET 1",
];

fn mesh() -> Arc<Mesh> {
    let mesh = Mesh::new(1);
    mesh.put("b/t.csv", ROWS);
    mesh
}

/// A planner knows nothing about a file but its statistics, so storing each step hides all that it has derived.
async fn check_chain(steps: &[&str]) {
    let mesh = mesh();
    let mut tables = vec!["s0 AS (SELECT k, m, v FROM 'b/t.csv')".to_owned()];
    let mut stored = "(SELECT k, m, v FROM 'b/t.csv')".to_owned();
    for (at, step) in steps.iter().enumerate() {
        let over = |table: &str| {
            format!("{step} ").replace(" S ", &format!(" {table} ")).replace(" S)", &format!(" {table})"))
        };
        tables.push(format!("s{}(k, m, v) AS ({})", at + 1, over(&format!("s{at}"))));
        // A rank computes as a BIGINT, but without a cast it would be stored as an unsigned integer.
        let signed = "SELECT k::BIGINT AS k, m::BIGINT AS m, v::BIGINT AS v FROM t";
        mesh.lines(&format!("COPY (WITH t(k, m, v) AS ({}) {signed}) TO 'b/{at}.parquet'", over(&stored))).await;
        stored = format!("'b/{at}.parquet'");
    }
    let chain = format!("WITH {} FROM s{} ORDER BY k, m DESC, v", tables.join(", "), steps.len());
    let wanted = mesh.lines(&format!("FROM {stored} ORDER BY k, m DESC, v")).await;
    assert_eq!(numbers(&mesh.lines(&chain).await), numbers(&wanted), "{chain}");
}

/// Parses the rows, because an answer shows the quotient of a rank with decimal places.
fn numbers(lines: &[String]) -> Vec<Vec<Option<f64>>> {
    let number = |cell: &str| (!cell.is_empty()).then(|| cell.parse().expect(cell));
    lines.iter().map(|line| line.split(',').map(number).collect()).collect()
}

#[tokio::test]
async fn a_chain_of_operators_answers_as_its_stored_steps_do() {
    check_chain(&[STEPS[3], STEPS[7], STEPS[9], STEPS[6]]).await;
    check_chain(&[STEPS[8], STEPS[5], STEPS[15]]).await;
    check_chain(&[STEPS[19], STEPS[1], STEPS[6], STEPS[17]]).await;
    for seed in seeds::sample_of(12, 0..2_000) {
        let mut random = StdRng::seed_from_u64(seed);
        check_chain(&[(); 4].map(|()| STEPS[random.random_range(0..STEPS.len())])).await;
    }
}

#[tokio::test]
async fn no_function_depends_on_the_order_in_which_its_window_gets_the_rows() {
    const ARGUMENTS: [&str; 7] = ["v", "v, m", "word, '>'", "v > 4", "v, 2", "v, 0.5", ""];
    const FRAMES: [&str; 2] = ["", "ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING"];
    let (mesh, state) = (mesh(), planning_state(Arc::default()));
    let aggregates = state.aggregate_functions().values().map(|it| it.name());
    let names: BTreeSet<_> = aggregates.chain(state.window_functions().values().map(|it| it.name())).collect();
    let mut compared = BTreeSet::new();
    for name in names {
        for arguments in ARGUMENTS {
            for frame in FRAMES {
                let call = format!("SELECT CAST({name}({arguments}) OVER (ORDER BY word {frame}) AS VARCHAR)");
                let Ok(alone) = mesh.sql(&format!("{call} FROM 'b/t.csv' ORDER BY word")).await else { continue };
                let reversed = format!("{call} FROM (FROM 'b/t.csv' ORDER BY word DESC LIMIT 100) ORDER BY word");
                assert_eq!(mesh.lines(&reversed).await, alone.lines(), "{reversed}");
                compared.insert(name);
            }
            if compared.contains(name) {
                break;
            }
        }
    }
    for name in ["array_agg", "string_agg", "first_value", "nth_value", "lag", "rank", "sum", "corr"] {
        assert!(compared.contains(name), "{name} is not among {compared:?}");
    }
}

#[tokio::test]
async fn a_value_that_try_cast_makes_null_passes_no_filter() {
    const TYPES: [&str; 6] =
        ["TINYINT", "INTEGER UNSIGNED", "BIGINT", "DECIMAL(5, 4)", "DECIMAL(3, 0)", "DECIMAL(20, 4)"];
    let mesh = mesh();
    mesh.put("b/n.csv", "n\n-200\n-1\n4\n7\n12\n300\n5000000000\n");
    for (at, from) in TYPES.iter().enumerate() {
        mesh.lines(&format!("COPY (SELECT try_cast(n AS {from}) AS n FROM 'b/n.csv') TO 'b/{at}.parquet'")).await;
        for to in TYPES {
            let counts = |value: &str| {
                let tests =
                    ["> 5", "<> 7", "NOT IN (1, 2, 3, 4)"].map(|test| format!("count(*) FILTER ({value} {test})"));
                format!("SELECT {} FROM 'b/{at}.parquet'", tests.join(", "))
            };
            let cast = format!("try_cast(n AS {to})");
            assert_eq!(
                mesh.lines(&counts(&cast)).await,
                mesh.lines(&counts(&format!("[{cast}][1]"))).await,
                "{from} to {to}"
            );
        }
    }
}

#[tokio::test]
async fn only_a_bare_rank_over_a_variable_and_a_division_by_an_estimate_have_fractions() {
    let ranked = "(SELECT rank() OVER (ORDER BY i) AS place, count(*) OVER () AS n, i FROM range(4) r(i))";
    let mesh = mesh();
    for (quotient, wanted) in [
        ("place / n", "0.75"),
        ("(place) / (n - 2)", "1.5"),
        ("place / (SELECT 2 + count(*) FROM range(2))", "0.75"),
        ("place / 2", "1.0"),
        ("place // n", "0.0"),
        ("(place - 1) / n", "0.0"),
        ("place * 10 / n", "7.0"),
    ] {
        let sql = format!("SELECT CAST({quotient} AS DOUBLE) FROM {ranked} WHERE i = 2");
        assert_eq!(mesh.lines(&sql).await, [wanted], "{quotient}");
    }
    assert_eq!(mesh.lines("SELECT (count(*) / approx_distinct(i % 4))::DOUBLE FROM range(10) r(i)").await, ["2.5"]);
}

#[tokio::test]
async fn a_stored_rank_divides_as_an_unsigned_integer() {
    let mesh = mesh();
    mesh.lines("COPY (SELECT row_number() OVER () AS place FROM range(1)) TO 'b/ranks.parquet'").await;
    assert_eq!(mesh.lines("SELECT place / 2, place::BIGINT / 2 FROM 'b/ranks.parquet'").await, ["0.5,0"]);
}

#[tokio::test]
async fn ranks_are_ordinary_integers_and_flags_take_a_digit_as_default() {
    let mesh = mesh();
    for (sql, wanted) in [
        ("SELECT ['low', 'high'][ntile(2) OVER (ORDER BY i)] FROM range(2) r(i) ORDER BY i", ["low", "high"]),
        (
            "SELECT ['a', 'b'][n:][1] FROM (SELECT rank() OVER (ORDER BY i) AS n FROM range(2) r(i)) ORDER BY n",
            ["a", "b"],
        ),
        ("SELECT lag(i = 0, 1, 0) OVER (ORDER BY i) FROM range(2) r(i) ORDER BY i", ["false", "true"]),
        ("SELECT lead(i, 1, false) OVER (ORDER BY i) FROM range(2) r(i) ORDER BY i", ["1", "0"]),
    ] {
        assert_eq!(mesh.lines(sql).await, wanted, "{sql}");
    }
    assert!(mesh.sql("SELECT lag(i = 0, 1, 2) OVER (ORDER BY i) FROM range(2) r(i)").await.is_err());
}

/// A condition on a label moved below the aggregate, which then returned a row for no input.
#[tokio::test]
async fn a_condition_without_columns_drops_the_row_of_a_total() {
    let mesh = mesh();
    for groups in ["", "GROUP BY ()", "GROUP BY ROLLUP (k)", "GROUP BY CUBE (k, m)", "GROUP BY k"] {
        let totals = format!("SELECT 'total' AS label, count(*) AS n FROM 'b/t.csv' {groups}");
        let report = format!("SELECT * FROM ({totals} UNION ALL SELECT 'row', v FROM 'b/t.csv' WHERE v = 10)");
        for condition in [
            "label = 'row'",
            "label <> 'total' AND n >= 0",
            "upper(label) IN ('ROW', 'DAY')",
            "label = (SELECT 'row' FROM 'b/t.csv' LIMIT 1)",
            "label = 'row' OR (SELECT max(v) FROM 'b/t.csv') > 99",
        ] {
            let sql = format!("{report} WHERE {condition}");
            assert_eq!(mesh.lines(&sql).await, ["row,10"], "{sql}");
        }
        let sql = format!("{totals} HAVING (SELECT max(v) FROM 'b/t.csv') > 99");
        assert_eq!(mesh.lines(&sql).await, [""; 0], "{sql}");
    }
}

#[tokio::test]
async fn a_random_condition_samples_the_output_of_an_operator_and_not_its_input() {
    let mesh = mesh();
    let rows = "FROM range(400) t(i)";
    for query in [
        format!("SELECT count(*) AS n {rows} GROUP BY i % 100 HAVING random() < 0.5"),
        format!("FROM (SELECT count(*) OVER (PARTITION BY i % 100) AS n {rows}) WHERE random() < 0.5"),
    ] {
        assert_eq!(mesh.lines(&format!("SELECT min(n), max(n) FROM ({query})")).await, ["4,4"], "{query}");
    }
}

/// The sort was dropped, because a running maximum counted as ascending with NULLs last.
#[tokio::test]
async fn a_running_aggregate_that_begins_with_null_is_sorted_like_any_column() {
    let mesh = mesh();
    let rows = "(VALUES (1, NULL), (2, 3), (3, 5), (4, 1)) t(i, x)";
    for (call, direction, expected) in [
        ("max(x)", "", ["2", "3", "4", "1"]),
        ("min(x)", "DESC", ["2", "3", "4", "1"]),
        ("sum(x::BIGINT UNSIGNED)", "", ["2", "3", "4", "1"]),
        ("max(x)", "NULLS FIRST", ["1", "2", "3", "4"]),
    ] {
        let nulls = if direction.contains("NULLS") { "" } else { "NULLS LAST" };
        let sql = format!("SELECT i FROM {rows} ORDER BY {call} OVER (ORDER BY i) {direction} {nulls}, i");
        assert_eq!(mesh.lines(&sql).await, expected, "{sql}");
    }
}
