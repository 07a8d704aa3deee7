//! Properties of the crate's own parsers. `tests/postgres` compares real clients with PostgreSQL.

use std::sync::Arc;

use arrow::array::{ArrayRef, Decimal128Array, ListBuilder, StringArray, StringBuilder};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use shoal_sql::postgres::{ColumnType, PgType, TYPES};

use crate::copy::{CopyOptions, CopyReader, CopyWriter};
use crate::decode::Value;
use crate::encode::ColumnEncoder;
use crate::error::{PgError, Result};
use crate::replies::Replies;
use crate::statement::{InsertValues, Sql, StatementKind, placeholders, split};

/// Texts of the characters that mean something in a format.
const AWKWARD: &str = "(NULL|[aNé \t\r\n,;.{}'\"\\\\]){0,5}";

const COPY_OPTIONS: &[&str] =
    &["", "BINARY", "CSV", "(FORMAT csv, DELIMITER E'\\t', ESCAPE '\\', QUOTE '''', NULL 'N')"];

fn encoder(values: impl arrow::array::Array + 'static, is_binary: bool) -> (ColumnEncoder, ColumnType) {
    let (pg_type, values): (_, ArrayRef) = (ColumnType::of_arrow(values.data_type()), Arc::new(values));
    (ColumnEncoder::new(&values, pg_type, is_binary, "+00:00".parse().unwrap()).unwrap(), pg_type)
}

fn check_round_trip(values: impl arrow::array::Array + 'static, is_binary: bool, expected: &Value) {
    let ((encoder, pg_type), mut bytes) = (encoder(values, is_binary), Vec::new());
    encoder.write(0, &mut bytes);
    assert_eq!(&Value::decode(Some(&bytes), pg_type, is_binary).unwrap(), expected);
}

fn copy_options(options: &str) -> CopyOptions {
    match StatementKind::of(&Sql::own(format!("COPY s.t (a, b) FROM STDIN {options}"))) {
        Ok(StatementKind::CopyIn(copy)) => copy.options,
        other => panic!("{other:?}"),
    }
}

/// Returns the fields of rows of two columns.
fn read_copy(options: &CopyOptions, data: &[u8], piece: usize) -> Result<Vec<Option<String>>> {
    let (mut reader, mut all) = (CopyReader::new(options, 2), Vec::new());
    for piece in data.chunks(piece).map(Some).chain([None]) {
        reader.push(piece, |fields| {
            all.extend(fields.iter().map(|field| field.as_deref().map(|it| String::from_utf8_lossy(it).into_owned())));
            Ok(())
        })?;
    }
    Ok(all)
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn a_decimal_comes_back(digits: i128, cut in 1..38_u32, scale in 0..38_i8, is_binary: bool) {
        let values = Decimal128Array::from(vec![digits / 10_i128.pow(cut)]);
        let values = values.with_precision_and_scale(38, scale).unwrap();
        check_round_trip(values.clone(), is_binary, &Value::Text(values.value_as_string(0).into()));
    }

    #[test]
    fn an_array_comes_back(items in vec(option::of(AWKWARD), 0..4), is_binary: bool) {
        let mut lists = ListBuilder::new(StringBuilder::new());
        lists.append_value(items.clone());
        let items = items.into_iter().map(|item| item.map_or(Value::Null, |text| Value::Text(text.into())));
        check_round_trip(lists.finish(), is_binary, &Value::List(items.collect()));
    }

    #[test]
    fn copied_rows_come_back_in_any_pieces(
        texts in vec(option::of(AWKWARD), 1..5), options in select(COPY_OPTIONS), piece in 1..9_usize,
    ) {
        let (options, mut data) = (copy_options(options), Vec::new());
        let columns = [(); 2].map(|()| encoder(StringArray::from(texts.clone()), options.is_binary()).0);
        let mut writer = CopyWriter::begin(&options, &[], &mut Replies::default());
        (0..texts.len()).for_each(|row| writer.write_row(&columns, row, &mut data));
        let expected: Vec<_> = texts.into_iter().flat_map(|text| [text.clone(), text]).collect();
        prop_assert_eq!(read_copy(&options, &data, piece), Ok(expected));
    }

    #[test]
    fn any_data_of_a_copy_reads_the_same_in_pieces(parts in vec(AWKWARD, 0..4), options in select(COPY_OPTIONS)) {
        let (options, data) = (copy_options(options), parts.concat());
        prop_assert_eq!(read_copy(&options, data.as_bytes(), 1), read_copy(&options, data.as_bytes(), 100));
    }

    #[test]
    fn any_bytes_are_a_value_or_a_data_error(bytes in vec(select(&b"\0\0\0\x01\x7f\xff19e-.:{},\"\\x"[..]), 0..25)) {
        for (base, form) in TYPES.iter().flat_map(|base| (0..4).map(move |form| (*base, form))) {
            let decoded = Value::decode(Some(&bytes), ColumnType { is_array: form < 2, ..base.into() }, form % 2 == 0);
            prop_assert!(decoded.err().is_none_or(|error| error.state.starts_with("22")));
        }
    }

    #[test]
    fn each_statement_lies_at_its_offset(
        query in "(COPY |DECLARE |FETCH |WITH |CSV |TO STDOUT |/\\*|\\*/|--|::|[$1eé;'\"(), \n\\\\]){0,12}",
    ) {
        for sql in split(&query) {
            prop_assert!(query.chars().skip(sql.offset.unwrap()).collect::<String>().starts_with(&sql.text));
            let position = StatementKind::of(&sql).and(placeholders(&sql.text, &[])).err().and_then(|it| it.position);
            prop_assert!(position <= Some(query.chars().count() + 1));
        }
    }
}

#[test]
fn only_a_bare_semicolon_ends_a_statement() {
    let first = r#"SELECT ';''', E'\';', ";", $a$ $$; $a$, a$b$ /* /* ; */ ; */ $1"#;
    let texts: Vec<_> = split(&format!("; {first} -- ;\n;; END /**/")).map(|sql| sql.text).collect();
    assert_eq!(texts, [first, "END"]);
}

#[test]
fn casts_tell_the_types_of_parameters() {
    let sql = "SELECT $1::int, $2::pg_catalog.oid[], CAST($3 AS timestamp(3) with time zone), $4 AS date LIMIT $5";
    let oids: Vec<_> = placeholders(sql, &[25]).unwrap().iter().map(|it| it.oid).collect();
    assert_eq!(oids, [25, PgType::OID.array_oid, PgType::TIMESTAMPTZ.oid, 0, PgType::INT8.oid]);
}

#[test]
fn only_inserts_that_read_nothing_are_joined() {
    let twice = |sql| InsertValues::of(sql).map(|insert| insert.repeat(sql, 2, 2));
    assert_eq!(
        twice("INSERT INTO t VALUES ($2, '$1', $1)").unwrap(),
        "INSERT INTO t VALUES ($2, '$1', $1), ($4, '$1', $3)"
    );
    for sql in
        ["INSERT INTO $1 VALUES ($2)", "INSERT INTO t VALUES ((FROM t), $1)", "INSERT INTO t VALUES ($1) LIMIT 1"]
    {
        assert_eq!(twice(sql), None, "{sql}");
    }
}

#[test]
fn an_unknown_outcome_is_no_conflict_to_retry() {
    use shoal_types::{Error, ErrorCode};
    let conflict = |code: Option<ErrorCode>| PgError::from(Error::conflict("t", "others").with_code(code)).state;
    assert_eq!([conflict(None), conflict(Some(ErrorCode::UnknownOutcome))], ["40001", "40003"]);
}
