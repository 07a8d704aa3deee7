//! Replaces the placeholders of `--each` by shell variables, so that a line is never read as code.
//!
//! ```text
//! convert {} "small/{/.}.png"   ─▶   convert "${SHOAL_LINE}" "small/${SHOAL_LINE_BASE_STEM}.png"
//! ```

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

use super::shell::{CommandOutline, HereDocument, Quoting};

/// Scripts in scripts are followed this deep.
const SCRIPTS_DEPTH_MAX: usize = 4;

/// The longest text between braces that is taken for a placeholder, besides `{= … =}`.
const PLACEHOLDER_BYTES_MAX: usize = 8;

/// A command whose placeholders have become variables.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandTemplate {
    script: String,
    used: BTreeSet<Placeholder>,
    /// Those in arithmetic, where a shell evaluates what a variable holds.
    numeric: BTreeSet<Placeholder>,
}

/// The placeholders of GNU parallel that are known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Placeholder {
    /// `{}`
    Line,
    /// `{.}`: without its extension.
    Stem,
    /// `{/}`: the last part of its path.
    Base,
    /// `{//}`: the rest of its path.
    Folder,
    /// `{/.}`
    BaseStem,
    /// `{#}`: its number, from 1.
    Number,
}

/// A part of a command, and what takes its place.
type Edit = (Range<usize>, String);

impl CommandTemplate {
    /// Parses a command. One without a placeholder gets the line as its last argument.
    ///
    /// # Errors
    /// It has a placeholder that is not known, or no place for the line.
    pub fn parse(command: &str) -> Result<Self> {
        let (mut template, outline) = (Self::default(), CommandOutline::of(command));
        let mut edits = template.edits(command, &outline, 0)?;
        if template.used.is_empty() {
            let end = outline.last_word_end.ok_or_else(|| {
                Error::invalid("the command has no {}, and no argument can follow it", "write {} where the line goes")
            })?;
            template.used.insert(Placeholder::Line);
            edits.push((end..end, format!(" \"${{{}}}\"", Placeholder::Line.variable())));
        }
        edits.sort_by_key(|(range, _)| range.start);
        let mut at = 0;
        for (range, text) in edits {
            template.script.extend([&command[at..range.start], text.as_str()]);
            at = range.end;
        }
        template.script.push_str(&command[at..]);
        Ok(template)
    }

    /// The script for one line, and the variables that it needs.
    pub fn bind(&self, line: &[u8], number: u32) -> (String, Vec<(String, String)>) {
        let (mut script, mut variables) = (String::new(), Vec::new());
        for placeholder in &self.used {
            let name = placeholder.variable();
            match String::from_utf8(placeholder.value(line, number)) {
                Ok(value) => variables.push((name.to_owned(), value)),
                Err(value) => {
                    // The dot keeps newlines at the end, which a substitution would drop.
                    let octal: String = value.as_bytes().iter().map(|byte| format!("\\{byte:03o}")).collect();
                    script.push_str(&format!("{name}=$(printf '{octal}.'); export {name}=\"${{{name}%.}}\"; "));
                }
            }
        }
        for name in self.numeric.iter().map(|placeholder| placeholder.variable()) {
            let refusal = "echo 'the line is used in $((…)), and is not a number' >&2; exit 2";
            script.push_str(&format!("case ${name} in ''|*[!0-9A-Fa-fxX' '+-]*) {refusal};; esac; "));
        }
        (script + &self.script, variables)
    }

    /// Replaces the placeholders of one word, as the shell will for this line.
    pub fn fill_word(word: &str, line: &[u8], number: u32) -> Vec<u8> {
        let mut filled = Vec::new();
        for part in word.split_inclusive('}') {
            let (before, last) = part.split_at(part.rfind('{').unwrap_or(0));
            filled.extend(before.as_bytes());
            filled.extend(Placeholder::parse(last).map_or_else(|| last.into(), |it| it.value(line, number)));
        }
        filled
    }

    fn edits(&mut self, command: &str, outline: &CommandOutline, depth: usize) -> Result<Vec<Edit>> {
        if outline.is_too_deep || depth > SCRIPTS_DEPTH_MAX {
            return Err(Error::invalid("the command is nested too deeply", "put it into a script: './script.sh {}'"));
        }
        // `sh -c '{}'` asks for the line to be run.
        let is_script = |range: &&Range<usize>| Placeholder::parse(&command[range.start + 1..range.end - 1]).is_none();
        let scripts: Vec<&Range<usize>> = outline.scripts.iter().filter(is_script).collect();
        let (mut edits, mut documents) = (Vec::new(), BTreeSet::new());
        for range in &scripts {
            edits.extend(self.script_edits(command, range, depth)?);
        }
        for &(at, quoting) in outline.braces.iter().filter(|(at, _)| !scripts.iter().any(|range| range.contains(at))) {
            let Some((placeholder, end)) = placeholder_at(command, at, quoting)? else { continue };
            self.used.insert(placeholder);
            let value = format!("${{{}}}", placeholder.variable());
            let backslashes = command[..at].bytes().rev().take_while(|byte| *byte == b'\\').count();
            let text = match quoting {
                Quoting::Bare => format!("\"{value}\""),
                Quoting::Single => format!("'\"{value}\"'"),
                Quoting::Double if backslashes % 2 == 1 => format!("\\{value}"),
                Quoting::Double => value,
                Quoting::Arithmetic => {
                    self.numeric.insert(placeholder);
                    value
                }
                Quoting::LiteralDocument(index) => {
                    documents.insert(index);
                    value
                }
                Quoting::Comment => continue,
            };
            edits.push((at..end, text));
        }
        for index in documents {
            edits.extend(expanding_edits(command, &outline.literal_documents[index])?);
        }
        Ok(edits)
    }

    /// The edits in the quoted argument of `sh -c`: the inner shell expands the variables.
    fn script_edits(&mut self, command: &str, quoted: &Range<usize>, depth: usize) -> Result<Vec<Edit>> {
        let is_double = command[quoted.start..].starts_with('"');
        let (start, end) = (quoted.start + 1, quoted.end - 1);
        // The script as the inner shell gets it, and where each of its bytes is written.
        let (mut script, mut positions) = (String::new(), Vec::new());
        let mut chars = command[start..end].char_indices().peekable();
        while let Some((at, char)) = chars.next() {
            let escaped = chars.next_if(|(_, next)| is_double && char == '\\' && "$`\"\\".contains(*next));
            script.push(escaped.map_or(char, |(_, next)| next));
            positions.resize(script.len(), start + at);
        }
        positions.push(end);
        let quote = |text: String| match is_double {
            true => text.chars().flat_map(|c| "$`\"\\".contains(c).then_some('\\').into_iter().chain([c])).collect(),
            false => text.replace('\'', r"'\''"),
        };
        let edits = self.edits(&script, &CommandOutline::of(&script), depth + 1)?.into_iter().map(|(range, text)| {
            // A lone backslash before it must not escape what is put in.
            let start = positions[range.start];
            let is_lone =
                is_double && command[..start].bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
            (start..positions[range.end], if is_lone { format!("\\{}", quote(text)) } else { quote(text) })
        });
        Ok(edits.collect())
    }
}

/// The edits that make the shell expand a literal here-document, and keep its text as it is.
fn expanding_edits(command: &str, document: &HereDocument) -> Result<Vec<Edit>> {
    let delimiter = &document.delimiter;
    if delimiter.is_empty() || !delimiter.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        let what = format!("a placeholder cannot stand in a here-document that ends at '{delimiter}'");
        return Err(Error::invalid(what, "end it at a plain word: <<'END'"));
    }
    let special = command[document.body.clone()].match_indices(['$', '`', '\\']);
    let escapes =
        special.map(|(at, char)| (document.body.start + at..document.body.start + at + 1, format!("\\{char}")));
    Ok(escapes.chain([(document.word.clone(), delimiter.clone())]).collect())
}

/// The placeholder that begins at this brace, and where it ends.
fn placeholder_at(command: &str, at: usize, quoting: Quoting) -> Result<Option<(Placeholder, usize)>> {
    let (before, rest) = command.split_at(at);
    let Some(length) = rest.bytes().take(PLACEHOLDER_BYTES_MAX + 2).position(|byte| byte == b'}') else {
        return if rest.starts_with("{=") && rest.contains("=}") { Err(unknown("{= … =}")) } else { Ok(None) };
    };
    let (written, inside) = (&rest[..=length], &rest[1..length]);
    // As in a script that is passed on: '${#}'.
    if before.ends_with('$') && !inside.is_empty() {
        return Ok(None);
    }
    if let Some(placeholder) = Placeholder::parse(written) {
        return Ok(Some((placeholder, at + written.len())));
    }
    let suffix = inside.trim_start_matches('-').trim_start_matches(|c: char| c.is_ascii_digit());
    let is_column = inside.contains(|c: char| c.is_ascii_digit()) && ["", ".", "/", "//", "/."].contains(&suffix);
    // Quoted, `{2}` may be a part of a regular expression or of a format.
    let is_other_language = before.ends_with(|c: char| c.is_alphanumeric() || "]).\\".contains(c))
        || inside == "0"
        || command.contains("{}");
    let is_refused = match is_column {
        true => quoting == Quoting::Bare || !is_other_language,
        false => inside.chars().all(|c| "./+#%".contains(c)) || inside.starts_with('=') && inside.ends_with('='),
    };
    if is_refused && quoting != Quoting::Comment { Err(unknown(written)) } else { Ok(None) }
}

fn unknown(placeholder: &str) -> Error {
    Error::not_supported(
        format!("the placeholder {placeholder} is not supported"),
        "there are {}, {.}, {/}, {//}, {/.} and {#}; for columns: 'line={}; set -- $line; program \"$1\" \"$2\"'",
    )
}

impl Placeholder {
    fn parse(written: &str) -> Option<Self> {
        match written {
            "{}" => Some(Self::Line),
            "{.}" => Some(Self::Stem),
            "{/}" => Some(Self::Base),
            "{//}" => Some(Self::Folder),
            "{/.}" => Some(Self::BaseStem),
            "{#}" => Some(Self::Number),
            _ => None,
        }
    }

    const fn variable(self) -> &'static str {
        match self {
            Self::Line => "SHOAL_LINE",
            Self::Stem => "SHOAL_LINE_STEM",
            Self::Base => "SHOAL_LINE_BASE",
            Self::Folder => "SHOAL_LINE_FOLDER",
            Self::BaseStem => "SHOAL_LINE_BASE_STEM",
            Self::Number => "SHOAL_LINE_NUMBER",
        }
    }

    fn value(self, line: &[u8], number: u32) -> Vec<u8> {
        let base = line.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1);
        let stem_end = line[base..].iter().rposition(|byte| *byte == b'.').map_or(line.len(), |dot| base + dot);
        match self {
            Self::Line => line.to_vec(),
            Self::Stem => line[..stem_end].to_vec(),
            Self::Base => line[base..].to_vec(),
            Self::Folder => dirname(line).to_vec(),
            Self::BaseStem => line[base..stem_end].to_vec(),
            Self::Number => number.to_string().into_bytes(),
        }
    }
}

/// As dirname(1).
fn dirname(path: &[u8]) -> &[u8] {
    let trimmed = |path: &[u8]| path.iter().rposition(|byte| *byte != b'/').map_or(0, |last| last + 1);
    let slash = path[..trimmed(path)].iter().rposition(|byte| *byte == b'/');
    match slash.map_or(0, |slash| trimmed(&path[..slash])) {
        0 if path.starts_with(b"/") => b"/",
        0 => b".",
        end => &path[..end],
    }
}

#[cfg(test)]
mod tests;
