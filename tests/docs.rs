//! The manual: its links lead somewhere, its commands are there, and its index and reference are complete.

#[cfg(all(feature = "bench", feature = "postgres", feature = "sim", feature = "spark"))]
mod reference;
#[cfg(all(feature = "bench", feature = "postgres", feature = "sim", feature = "spark"))]
mod sql_functions;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::mesh::SHOAL;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// All text files that are ours and whose names end in `ending`, with their text.
fn text_files(ending: &str) -> Vec<(PathBuf, String)> {
    let (mut found, mut folders) = (Vec::new(), vec![fs::canonicalize(ROOT).unwrap()]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            let is_ours = name == ".ci" || !(name.starts_with('.') || name == "target" || name == "dist");
            if is_ours && path.is_dir() {
                folders.push(path);
            } else if is_ours && name.ends_with(ending) {
                found.extend(fs::read_to_string(&path).ok().map(|text| (path, text)));
            }
        }
    }
    assert!(found.iter().any(|(path, _)| path.ends_with("docs/README.md")), "the manual is not where it was");
    found
}

/// All Markdown files that are ours, with their text.
fn pages() -> Vec<(PathBuf, String)> {
    text_files(".md")
}

/// The pages below `docs/`, each by its path from there.
fn pages_of_manual() -> Vec<String> {
    let manual = fs::canonicalize(format!("{ROOT}/docs")).unwrap();
    pages().iter().filter_map(|(path, _)| Some(path.strip_prefix(&manual).ok()?.to_str()?.to_owned())).collect()
}

/// The lines of a page, each with whether it is code.
fn lines(text: &str) -> impl Iterator<Item = (bool, &str)> {
    let mut is_code = false;
    text.lines().filter_map(move |line| match line.trim_start().starts_with("```") {
        true => {
            is_code = !is_code;
            None
        }
        false => Some((is_code, line)),
    })
}

/// What `#anchor` may name in a page, as GitHub makes it of headings.
fn anchors(text: &str) -> Vec<String> {
    let headings = lines(text).filter(|(is_code, line)| !is_code && line.starts_with('#'));
    let slug = |heading: &str| -> String {
        let kept = heading.trim_start_matches('#').trim().to_lowercase();
        let kept = kept.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect()
    };
    headings.map(|(_, line)| slug(line)).collect()
}

/// What stands between `](` and `)` in text that is no code.
fn links(text: &str) -> Vec<&str> {
    let prose = lines(text).filter(|(is_code, _)| !is_code);
    prose.flat_map(|(_, line)| line.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0))).collect()
}

#[test]
fn every_link_between_pages_leads_to_a_file_and_a_heading() {
    let mut broken = Vec::new();
    for (page, text) in pages() {
        for link in links(&text).into_iter().filter(|link| !link.contains("://") && !link.starts_with("mailto:")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let is_there = match anchor {
                "" => target.exists(),
                anchor => fs::read_to_string(&target).is_ok_and(|text| anchors(&text).iter().any(|it| it == anchor)),
            };
            if !is_there {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "links that lead nowhere:\n{}", broken.join("\n"));
}

#[test]
fn the_index_links_to_every_page_for_users() {
    let index = fs::read_to_string(format!("{ROOT}/docs/README.md")).unwrap();
    let (linked, mut missing) = (links(&index), pages_of_manual());
    missing.retain(|page| page.contains('/') && !page.starts_with("design/") && !linked.contains(&page.as_str()));
    assert!(missing.is_empty(), "docs/README.md lacks {missing:?}");
}

#[test]
fn the_site_has_every_page_of_the_manual() {
    let summary = fs::read_to_string(format!("{ROOT}/docs/SUMMARY.md")).unwrap();
    let (linked, mut missing) = (links(&summary), pages_of_manual());
    missing.retain(|page| page != "SUMMARY.md" && !linked.contains(&page.as_str()));
    assert!(missing.is_empty(), "docs/SUMMARY.md lacks {missing:?}");
}

/// The pages of the manual that a text names by their path from the root, as hints and comments do.
fn named_pages(text: &str) -> impl Iterator<Item = &str> {
    text.match_indices("docs/").filter_map(move |(at, _)| {
        let path = text[at..].split(|c: char| !c.is_ascii_alphanumeric() && !"/-_.".contains(c)).next()?;
        Some(path.trim_end_matches('.')).filter(|path| path.ends_with(".md"))
    })
}

#[test]
fn every_page_that_a_source_file_names_exists() {
    let (mut missing, mut count) = (Vec::new(), 0);
    for (file, text) in text_files("") {
        for page in named_pages(&text) {
            count += 1;
            if !Path::new(ROOT).join(page).is_file() {
                missing.push(format!("{}: {page}", file.display()));
            }
        }
    }
    assert!(count > 100, "only {count} names of pages were found");
    assert!(missing.is_empty(), "pages that are not there:\n{}", missing.join("\n"));
}

/// The reference describes a binary with all commands.
#[cfg(all(feature = "bench", feature = "postgres", feature = "sim", feature = "spark"))]
#[test]
fn the_generated_pages_say_what_the_binary_says() {
    for (page, wanted) in [("commands", reference::page()), ("functions", sql_functions::page())] {
        let path = format!("{ROOT}/docs/reference/{page}.md");
        if std::env::var_os("SHOAL_RENEW_DOCS").is_some() {
            fs::write(&path, &wanted).unwrap();
        }
        let found = fs::read_to_string(&path).unwrap();
        assert!(
            found == wanted,
            "the page of {page} is stale; the first line that differs: {:?}\n\
             hint: renew it with SHOAL_RENEW_DOCS=1 cargo test --workspace --test mesh docs::",
            found.lines().zip(wanted.lines()).find(|(found, wanted)| found != wanted),
        );
    }
}

/// The calls of `shoal` in a line of shell, each as its words. What is quoted
/// is one word, and is not looked into.
fn calls(line: &str) -> Vec<Vec<String>> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    for c in line.chars() {
        match quote {
            Some(end) if c == end => quote = None,
            Some(_) => word.push('_'),
            None if c == '\'' || c == '"' => quote = Some(c),
            None if c == '#' && word.is_empty() => break,
            None if c.is_whitespace() => words.push(std::mem::take(&mut word)),
            None if "|;&()<>`".contains(c) => {
                words.push(std::mem::take(&mut word));
                words.push(";".into());
            }
            None => word.push(c),
        }
    }
    words.push(word);
    let commands = words.split(|word| word == ";" || word == "--");
    let called = commands.filter_map(|words| {
        let words: Vec<String> = words.iter().filter(|word| !word.is_empty()).cloned().collect();
        // Before the command there may be variables and a prompt.
        let at = words.iter().position(|word| word == "shoal" || word.ends_with("/shoal"))?;
        words[..at].iter().all(|word| word.contains('=') || word.ends_with('$')).then(|| words[at + 1..].to_vec())
    });
    called.collect()
}

/// The calls of a page: of its code, and of what its text quotes as a command.
fn calls_of(text: &str) -> Vec<Vec<String>> {
    let of_line = |(is_code, line): (bool, &str)| match is_code {
        true => calls(line),
        false => line.split('`').skip(1).step_by(2).flat_map(calls).collect(),
    };
    lines(text).flat_map(of_line).collect()
}

/// The help of subcommands, each asked for once.
#[derive(Default)]
struct Helps(BTreeMap<Vec<String>, Option<String>>);

impl Helps {
    fn of(&mut self, command: &[String]) -> Option<String> {
        let ask = || {
            let output = Command::new(SHOAL).args(command).arg("--help").env_clear().output().unwrap();
            output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
        };
        self.0.entry(command.to_vec()).or_insert_with(ask).clone()
    }

    /// What is wrong with a call, if anything.
    fn complaint(&mut self, call: &[String]) -> Option<String> {
        let (mut command, mut help) = (Vec::new(), self.of(&[])?);
        for word in call.iter().take_while(|word| word.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-'))) {
            let is_listed = |help: &str| {
                let commands = help.split_once("\nCommands").map_or("", |(_, rest)| rest);
                let commands = commands.split_once("\nOptions:").map_or(commands, |(commands, _)| commands);
                commands.lines().any(|line| line.split_whitespace().next() == Some(word) && line.starts_with("  "))
            };
            if word.starts_with('-') || !is_listed(&help) {
                break;
            }
            command.push(word.clone());
            help = self.of(&command)?;
        }
        if command.is_empty() && call.first().is_some_and(|word| word.starts_with(|c: char| c.is_ascii_lowercase())) {
            return Some(format!("there is no 'shoal {}'", call[0]));
        }
        let is_letter = |c: char| c.is_ascii_alphanumeric() || c == '-';
        let options = call.iter().filter(|word| word.starts_with('-') && word.len() > 1);
        let mut options = options.map(|word| word.split('=').next().unwrap_or(word));
        let unknown = options.find(|option| !help.split(|c| !is_letter(c)).any(|word| word == *option))?;
        Some(format!("'shoal {}' has no {unknown}", command.join(" ")))
    }
}

#[test]
fn every_command_in_the_manual_is_one_that_the_binary_has() {
    let (mut helps, mut wrong, mut count) = (Helps::default(), Vec::new(), 0);
    for (page, text) in pages() {
        for call in calls_of(&text) {
            count += 1;
            wrong.extend(helps.complaint(&call).map(|why| format!("{}: {why}", page.display())));
        }
    }
    assert!(count > 100, "only {count} commands were found");
    assert!(wrong.is_empty(), "commands that are not there:\n{}", wrong.join("\n"));
}

#[test]
fn a_command_that_is_not_there_is_noticed() {
    let complaint = |line: &str| {
        let calls = calls(line);
        assert_eq!(calls.len(), 1, "{calls:?}");
        Helps::default().complaint(&calls[0])
    };
    for good in [
        "shoal",
        "shoal sql \"SELECT 1 --nothing\" --format=csv   # --nothing",
        "first$ SHOAL_SECRET=x shoal up --join a:1 ; ls --nothing",
        "shoal bucket set app --history 30d | xargs -d x",
    ] {
        assert_eq!(complaint(good), None, "{good}");
    }
    for (bad, why) in [
        ("shoal nothing", "there is no 'shoal nothing'"),
        ("shoal ls --nothing x", "'shoal ls' has no --nothing"),
        ("shoal bucket set app --hist 3d", "'shoal bucket set' has no --hist"),
    ] {
        assert_eq!(complaint(bad).as_deref(), Some(why));
    }
}
