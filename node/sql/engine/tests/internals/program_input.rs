//! The inputs of programs, and the names of their outputs.

use shoal_engine::internals::{LINE_BYTES_MAX, argument, folder_of, names_below};

#[test]
fn what_a_pattern_stands_for_keeps_the_rest_of_its_name() {
    for (pattern, folder) in
        [("b", "b/"), ("b/in", "b/in/"), ("b/in/", "b/in/"), ("b/in/*.jpg", "b/in/"), ("b/**", "b/"), ("*.jpg", "")]
    {
        assert_eq!(folder_of(pattern), folder, "{pattern}");
    }
}

#[test]
fn output_is_called_as_the_input_and_never_leaves_its_folder() {
    let patterns = ["b/in/", "b/one.jpg", "/data/*.jpg", "../up"].map(ToOwned::to_owned);
    let cases = [
        ("b/in/sub/x", "sub/x"),
        ("b/one.jpg", "one.jpg"),
        ("/data/x.jpg", "x.jpg"),
        ("../up/x", "x"),
        ("/else/x", "x"),
    ];
    for (input, output) in cases {
        assert_eq!(names_below(&patterns).of(input, 0, 0), output, "{input}");
    }
}

#[test]
fn a_line_that_no_process_can_be_given_is_refused_by_its_number() {
    assert_eq!(argument(1, "é", false).unwrap(), "é".as_bytes());
    assert_eq!(argument(1, "é", true).unwrap(), b"\xe9");
    for (line, has_byte_lines) in [("a\0b", false), ("€", true), (&"x".repeat(LINE_BYTES_MAX + 1), false)] {
        assert!(argument(7, line, has_byte_lines).unwrap_err().to_string().starts_with("line 7 "));
    }
}
