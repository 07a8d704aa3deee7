//! Records of CSV as fields, and back.

use std::borrow::Cow;

use shoal_spark_functions::internals::{CsvOptions, join, split};
use shoal_spark_plan::FormatOptions;

#[test]
fn what_is_joined_is_split_again_and_no_text_makes_the_splitter_fail() {
    const LETTERS: [char; 6] = ['a', 'é', ',', '"', '\\', ' '];
    let text = |number: usize| -> String { (0..5).map(|at| LETTERS[number / 6_usize.pow(at) % 6]).collect() };
    for escape in ["\\", "\""] {
        let given = [("escape", escape), ("ignoreleadingwhitespace", "false"), ("ignoretrailingwhitespace", "false")];
        let options =
            CsvOptions::new(&FormatOptions::from(given.map(|(name, it)| (name.into(), it.into()))), "UTC").unwrap();
        for field in (0..6_usize.pow(5)).map(text) {
            assert!(split(&field, &options).count() > 0);
            let record = join([Some(field.as_str()), None, Some("")], &options);
            let wanted = [Some(Cow::from(&field)), None, Some("".into())];
            assert_eq!(split(&record, &options).collect::<Vec<_>>(), wanted, "{record}");
        }
    }
}
