//! Properties of the parser. What texts mean is tested against Spark, in `tests/spark/cases`.

use shoal_spark_plan::{EXPRESSION_DEPTH_MAX, Literal, error_class};

use super::*;

const STATEMENTS: [&str; 10] = [
    "WITH t(a) AS (VALUES (1), (2L)) SELECT /*+ BROADCAST(t) */ * EXCEPT (b), -1.5e3D, r'\\' 'é\\u00e9' FROM t, u",
    "SELECT CASE a WHEN 1 THEN x'1F' ELSE b[0].c::decimal(3, 1) END, (x, y) -> x >> y FROM a NATURAL LEFT JOIN b",
    "SELECT sum(a) FILTER (WHERE b LIKE ANY ('x', ?)) OVER w FROM t WINDOW w AS (ORDER BY a ROWS 1 PRECEDING)",
    "SELECT INTERVAL '1 02:03' DAY TO MINUTE, INTERVAL -1 YEAR 2 MONTHS, trim(BOTH 'x' FROM `a``b`) LIMIT 1 + 1",
    "(SELECT a FROM t GROUP BY a, ROLLUP(b, (c, d)) HAVING a IN (SELECT 1)) UNION ALL TABLE u ORDER BY 1 DESC",
    "SELECT * FROM delta.`a/b` VERSION AS OF 1 TABLESAMPLE (5 PERCENT) PIVOT (sum(v) FOR k IN (1 a)) -- end",
    "CREATE TABLE t (a STRUCT<b: ARRAY<INT>> NOT NULL COMMENT 'c') USING csv OPTIONS (header true) LOCATION 'x'",
    "INSERT OVERWRITE t PARTITION (k = 1, j) (a) SELECT * FROM u LATERAL VIEW OUTER explode(m) e AS k, v",
    "SET spark.sql.x = a b;",
    "DESCRIBE TABLE a.b",
];

/// A seeded xorshift generator.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % bound as u64) as usize
    }

    fn piece(&mut self) -> Vec<char> {
        let text: Vec<char> = STATEMENTS[self.below(STATEMENTS.len())].chars().collect();
        text.iter().skip(self.below(text.len())).take(self.below(12)).copied().collect()
    }

    fn data_type(&mut self, levels: usize) -> SparkType {
        use SparkType::*;
        let simple = [Null, Byte, Long, Float, String, TimestampNtz, Time, DayTimeInterval, CalendarInterval];
        match self.below(if levels == 0 { 2 } else { 5 }) {
            0 => simple[self.below(simple.len())].clone(),
            1 => Decimal { precision: 20 + self.below(19) as u8, scale: self.below(21) as i8 },
            2 => SparkType::array(self.data_type(levels - 1)),
            3 => SparkType::map(self.data_type(levels - 1), self.data_type(levels - 1)),
            _ => Struct(
                (0..self.below(3)).map(|n| StructField::new(format!("f{n}"), self.data_type(levels - 1))).collect(),
            ),
        }
    }
}

fn parse(text: &str) -> Result<Statement> {
    let bindings = SqlBindings { positional: vec![Literal::Integer(1).into()], ..SqlBindings::default() };
    parse_statement(text, &bindings, &mut Plan::default())
}

fn class_of(text: &str) -> Option<String> {
    error_class(&parse(text).err()?.to_string()).map(Into::into)
}

#[test]
fn a_mutated_statement_is_parsed_or_gets_an_error_of_spark() {
    let mut random = Random(40);
    for statement in STATEMENTS {
        parse(statement).unwrap();
        for _ in 0..1_000 {
            let mut text: Vec<char> = statement.chars().collect();
            for _ in 0..=random.below(3) {
                let start = random.below(text.len() + 1);
                let end = text.len().min(start + random.below(10));
                text.splice(start..end, random.piece());
            }
            let text: String = text.into_iter().collect();
            assert!(parse(&text).is_ok() || class_of(&text).is_some(), "{text}");
        }
    }
}

#[test]
fn a_type_is_read_back_from_both_of_its_names() {
    let mut random = Random(41);
    for _ in 0..500 {
        let data_type = random.data_type(4);
        assert_eq!(parse_type(&data_type.to_string()).unwrap(), data_type);
        assert_eq!(parse_type(&data_type.sql()).unwrap(), data_type);
    }
}

#[test]
fn what_is_too_deep_or_too_large_is_refused() {
    let many = 20 * EXPRESSION_DEPTH_MAX;
    let wrapped = |before: &str, after: &str, times| format!("SELECT {}1{}", before.repeat(times), after.repeat(times));
    for text in [
        wrapped("(", ")", many),
        wrapped("NOT ", "", many),
        wrapped("", " + 1", many),
        wrapped("", "[0]", many),
        wrapped("", " UNION SELECT 1", many),
        wrapped("(", &format!("{})", " + 1".repeat(100)), 100),
        wrapped("CASE ", " WHEN 1 THEN 1 WHEN 2 THEN 2 END", 50),
        format!("SELECT 1::{}", "ARRAY<".repeat(many)),
        "SELECT sum(a) OVER w WINDOW w AS w".into(),
        " ".repeat(TEXT_BYTES_MAX + 1),
    ] {
        assert_eq!(class_of(&text).as_deref(), Some("PLAN_TOO_LARGE"), "{text:.60}");
    }
    parse(&wrapped("", " OR a = 1", many)).unwrap();
    parse(&wrapped("abs(", ")", EXPRESSION_DEPTH_MAX / 2)).unwrap();
}

#[test]
fn a_name_is_split_at_the_dots_outside_backticks() {
    assert_eq!(parse_name("a b.`c.``d`.e").unwrap(), ["a b", "c.`d", "e"]);
    for bad in ["a.", ".a", "a..b", "`a", "a`b`", "`a`b"] {
        assert!(parse_name(bad).is_err(), "{bad}");
    }
}
