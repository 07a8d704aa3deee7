//! Lists, scripts and compressed files as other tools leave them.

use super::site::everywhere;

#[test]
fn a_list_has_the_same_lines_whichever_system_wrote_it() {
    everywhere(|site| {
        let units = || "\u{feff}é\r\nb\r\n".encode_utf16();
        let lists: [Vec<u8>; 4] = [
            "\u{feff}é\r\nb\r\n".into(),
            "é\rb\r".into(),
            units().flat_map(u16::to_le_bytes).collect(),
            units().flat_map(u16::to_be_bytes).collect(),
        ];
        for list in lists {
            site.file("list", &list);
            assert_eq!(site.run(&["--each", "list", "echo {#}:{}:"]).0, "1:é:\n2:b:\n", "{list:?}");
        }
    });
}

#[test]
fn a_compressed_file_of_no_bytes_has_no_lines() {
    everywhere(|site| {
        for name in ["in/a.gz", "in/b.bz2", "in/c.xz", "in/d.zst"] {
            site.input(name, "");
        }
        site.input("in/e.txt", "x\n");
        assert_eq!(site.run(&["--input", "in/", "cat"]).0, "x\n");
    });
}

#[test]
fn a_counter_counts_after_a_carriage_return() {
    everywhere(|site| {
        site.input("in/a.txt", "x\n");
        let (_, told) = site.run(&["--input", "in/", r"printf 'half\rreporter:counter:g,n,2\n' >&2"]);
        assert!(told.contains("counter: g, n = 2"), "{told}");
    });
}

#[test]
fn a_command_that_is_not_found_for_another_reason_than_its_absence_says_which() {
    everywhere(|site| {
        site.file("list", "echo a\n");
        for shebang in ["#!/bin/sh", "#!/usr/bin/env sh"] {
            site.file("dos.sh", format!("{shebang}\r\necho a\r\n"));
            let (_, told) = site.fails(&["--each", "list", "./dos.sh"]);
            assert!(told.contains("'dos.sh' has Windows line ends"), "{told}");
        }
        let (_, told) = site.fails(&["--each", "list", "{}"]);
        assert!(told.contains("'sh -c {}'"), "{told}");
    });
}
