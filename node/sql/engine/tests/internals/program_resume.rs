//! The outputs that a resumed run of a program need not make again.

use std::collections::BTreeSet;

use shoal_engine::internals::{ExistingOutput, split_output};

fn existing(names: &[&str]) -> ExistingOutput {
    ExistingOutput { folder: "out/".into(), names: names.iter().map(|name| (*name).to_owned()).collect(), record: None }
}

#[test]
fn a_line_is_done_by_its_standard_output_whatever_its_digits() {
    let numbers = existing(&["01.txt", "003.txt", "04/5.txt", "06.csv"]).line_numbers("txt");
    assert_eq!(numbers, BTreeSet::from([1, 3]));
}

#[test]
fn a_split_is_done_by_its_id_and_the_output_of_another_input_is_refused() {
    let ids = BTreeSet::from(["aa".to_owned(), "bb".to_owned()]);
    let ours = existing(&[&split_output(7, "aa", "txt"), "part-00001-bb/plot.png"]);
    assert_eq!(ours.splits(&ids).unwrap(), BTreeSet::from(["aa"]));
    for foreign in ["part-00000-cc.txt", "part-00000.txt"] {
        assert!(existing(&[foreign]).splits(&ids).unwrap_err().to_string().contains(foreign));
    }
}
