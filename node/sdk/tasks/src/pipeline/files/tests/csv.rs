//! The rules of the CSV reader, case by case.

use super::*;

#[derive(Debug, PartialEq, Deserialize)]
struct Sale {
    shop_id: u32,
    price: Option<f64>,
}

fn read<T: DeserializeOwned>(text: &str) -> Result<Vec<T>> {
    Stored::whole(text).csv(CsvOptions::new())
}

fn sales() -> Result<Vec<Sale>> {
    Ok(vec![Sale { shop_id: 1, price: Some(2.125) }, Sale { shop_id: 3, price: None }])
}

#[test]
fn files_as_people_save_them_give_the_same_rows() {
    for text in [
        "Price,Shop ID,more\n2.125,1,x\n,3,y",
        "\n# by hand\n,,\nshop_id,price\n1,2.125\n \n3,\n\n",
        "# shop_id,price\n1,2.125\n3,\n",
        "sep=;\nshop_id;price\n1;2,1250\n3;\n",
        "shop_id,price,\n1,2.125\n3,,,\n",
        "shop_id,price\n1.0,2.125\n3.0,\n",
        "shop_id, price\n1, 2.125\n3, \n",
        "shop_id,price,price\n1,2.125,7\n3,\"\",7\n",
    ] {
        assert_eq!(read(text), sales(), "{text:?}");
    }
    let spaced = read::<[String; 3]>("a, b, c\nx, y,\"1,5\"\n");
    assert_eq!(spaced.unwrap(), [["x", "y", "1,5"]]);
    for text in ["", "\u{feff}\n", "shop_id,price"] {
        assert_eq!(read::<Sale>(text), Ok(Vec::new()));
    }
}

#[test]
fn each_refusal_has_a_line_and_an_option_that_resolves_it() {
    let new = CsvOptions::new;
    for (text, line, option, options) in [
        (&b"Sales\nshop_id,price\n1,2.125\n3,\n"[..], 1, "skip_lines", new().skip_lines(1)),
        (b"1,2.125\n3,\n", 1, "header(false)", new().header(false)),
        (b"shop_id:price\n1:2.125\n3:\n", 1, "delimiter", new().delimiter(b':')),
        (b"shop_id;price\n1;2,125\n3;\n", 2, "decimal_comma", new().decimal_comma(true)),
        (b"shop_id;price\n1;2.125\n3;\n", 2, "decimal_comma", new().decimal_comma(false)),
        (b"shop_id,price\r1,2.125\r3,NA\r", 3, "CsvOptions::null", new().null("NA")),
        (b"shop_id,price,x\n1,2.125,\"\n\"\n3\n", 4, "null_padding", new().null_padding(true)),
        (b"shop_id,price,x\n1,2.125,\"a\n3,,b\n", 2, "quoting(false)", new().quoting(false)),
        (b"shop_id,price,x\n1,2.125,\xc3\xa9\n3,,\xe9\n", 3, "encoding(", new().encoding("latin-1")),
    ] {
        for tasks in [1, 9] {
            let stored = Stored::new("b/a.csv", text, 1_000, tasks);
            assert_fails(stored.csv::<Sale>(new()), &format!("b/a.csv: line {line}: "));
            assert_fails(stored.csv::<Sale>(new()), option);
            assert_eq!(stored.csv(options.clone()), sales(), "{option}");
        }
    }
    assert_fails(read::<Sale>("shop_id\n-1\n"), "line 2: column 'shop_id': '-1' is not a valid u32");
    assert_fails(read::<Sale>("price\n1\n"), "there is no column 'shop_id'");
}

#[test]
fn a_stray_quote_does_not_merge_rows() {
    for (text, line) in [
        ("id,note\n1,\"a\n2,\"b\"\n", 2),
        ("id,note\r1,\"a\r2,\" b\"\r", 2),
        ("id,note\r\n1,\"a\r\n2,5\" disk", 2),
        ("id,\"note\n1,\"a\"\n2,b\n", 1),
    ] {
        let stored = Stored::whole(text);
        assert_fails(stored.csv::<Id>(CsvOptions::new()), &format!("line {line}: a quote opens here"));
        assert_eq!(stored.csv(CsvOptions::new().quoting(false)), Ok(vec![Id { id: 1 }, Id { id: 2 }]));
        assert_fails(Stored::new("b/a.csv", text.as_bytes(), 1_000, 9).csv::<Id>(CsvOptions::new()), "a quote opens");
    }
    assert_eq!(read("id,note\n1,\"a\" b\n2,\"c\n\"\"d\" \n"), Ok(vec![Id { id: 1 }, Id { id: 2 }]));
}

#[test]
fn a_tuple_keeps_a_first_row_of_values_and_asks_when_in_doubt() {
    assert_eq!(read("1,2\n3,4\n"), Ok(vec![(1, 2), (3, 4)]));
    assert_eq!(read("# nodes: 4\n# from\tto\n1\t2\n"), Ok(vec![(1, 2)]));
    assert_eq!(read("from,to\n3,4\n"), Ok(vec![(3, 4)]));
    assert_eq!(read("x,y\n3,4\n"), Ok(vec![vec![3, 4]]));
    assert_eq!(read("n\n3\n\"\"\n"), Ok(vec![Some(3), None]));
    assert_fails(read::<(String, u32)>("region,2025\nnorth,5\n"), "a header or a row");
    assert_fails(read::<(u32, u32)>("1,2,3\n"), "takes 2 columns");
    let inferred = serde_json::json!({"a": 1, "b": "007", "c": 2.5, "d": null});
    assert_eq!(read("a,b,c,d\n1,007,2.50,\n"), Ok(vec![inferred]));
}

#[test]
fn rows_that_look_like_comments_are_not_dropped() {
    for (text, last) in [("#a,1\n#b,2\n#c,3\n", "#c"), ("#a;1\n#b;2\nc;3\n", "c"), ("#t,n\n#a,1\n#b,2\n#c,3", "#c")] {
        for tasks in [1, 9] {
            let stored = Stored::new("b/a.csv", text.as_bytes(), 1_000, tasks);
            assert_fails(stored.csv::<(String, u8)>(CsvOptions::new()), "line 1: it begins with '#'");
            let rows = [("#a", 1), ("#b", 2), (last, 3)].map(|(tag, count)| (tag.to_owned(), count));
            assert_eq!(stored.csv(CsvOptions::new().verbatim(true)), Ok(rows.to_vec()));
        }
    }
    assert_fails(read::<String>("#rust\n#go\n"), "verbatim(true)");
    assert_eq!(Stored::whole("#a,1\n#b,2\n3,4\n").csv(CsvOptions::new().skip_lines(2)), Ok(vec![(3, 4)]));
    assert_eq!(read("#edges\n3,4\n"), Ok(vec![(3, 4)]));
    assert_eq!(read::<Sale>("# no sales\n"), Ok(Vec::new()));
}

#[test]
fn a_value_longer_than_the_lookback_is_read_correctly_or_refused() {
    let value = format!("2,{}\n", "x".repeat(997)).repeat(600);
    let text = format!("id,note\n1,\"{value}\"\n3,y\n");
    let read = |name, tasks| Stored::new(name, text.as_bytes(), 1 << 20, tasks).csv::<Id>(CsvOptions::new());
    assert_eq!(read("b/a.csv", 2), Ok(vec![Id { id: 1 }, Id { id: 3 }]));
    assert_fails(read("b/a.dat", 2), "partitions(1)");
    assert_eq!(read("b/a.dat", 1), read("b/a.csv", 2));
}
