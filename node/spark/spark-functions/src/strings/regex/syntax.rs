//! Translates Java's regular expressions for `fancy-regex`, which runs plain ones on the engine of the `regex` crate.
//!
//! ```text
//! before:  (?i)\d\Qa.\E$
//! after:   [0-9][aA]\x{2e}\z
//! ```
//!
//! Java's classes and its `(?i)` know only ASCII, and its lines end in several ways. So the flags are applied here.

use std::fmt::{Display, Write};

use datafusion::common::{DataFusionError, Result};

use crate::{error, refusal};

pub(super) const LINE_ENDS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];
const LINE_END: &str = r"\n\r\x{85}\x{2028}\x{2029}";

const PATTERN_BYTES_MAX: usize = 1 << 20;
const CLASS_DEPTH_MAX: usize = 32;

const POSIX_CLASSES: [&str; 13] = [
    "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank", "Cntrl", "XDigit",
    "Space",
];

/// The texts for which a translation is right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LineEndings {
    WithoutLineBreak,
    Any,
}

/// Returns the translation, in which groups have no names, and those names.
pub(super) fn translate(pattern: &str, ends: LineEndings) -> Result<(String, Vec<Option<String>>)> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(refusal("regular expressions of more than 1 MiB", "join with a table of the words"));
    }
    let unquoted = unquote(pattern);
    let mut translator =
        Translator { pattern, rest: &unquoted, ends, flags: String::new(), out: String::new(), names: vec![None] };
    translator.sequence()?;
    Ok((translator.out, translator.names))
}

pub(super) fn invalid(pattern: &str, why: impl Display) -> DataFusionError {
    error("INVALID_PARAMETER_VALUE.PATTERN", format!("The regular expression '{pattern}' is invalid: {why}."))
}

/// Replaces `\Q…\E` by escapes of single characters.
fn unquote(pattern: &str) -> String {
    let (mut out, mut letters) = (String::new(), pattern.chars());
    while let Some(letter) = letters.next() {
        match (letter == '\\').then(|| letters.next()).flatten() {
            Some('Q') => {
                let (quoted, rest) = letters.as_str().split_once(r"\E").unwrap_or((letters.as_str(), ""));
                quoted.chars().for_each(|letter| write_code(&mut out, letter));
                letters = rest.chars();
            }
            escaped => out.extend([letter].into_iter().chain(escaped)),
        }
    }
    out
}

fn write_code(out: &mut String, letter: char) {
    _ = write!(out, r"\x{{{:x}}}", letter as u32);
}

/// What stands for one character.
enum Atom {
    Letter(char),
    /// A class in brackets.
    Class(String),
}

struct Translator<'a> {
    pattern: &'a str,
    rest: &'a str,
    ends: LineEndings,
    /// The letters of the flags that are on.
    flags: String,
    out: String,
    names: Vec<Option<String>>,
}

impl<'a> Translator<'a> {
    fn sequence(&mut self) -> Result<()> {
        let (mut outer_flags, mut can_repeat) = (Vec::new(), false);
        while let Some(letter) = self.next_significant() {
            match letter {
                '*' | '+' | '?' | '{' if !can_repeat => return Err(self.invalid("there is nothing to repeat")),
                '*' | '+' | '?' | '{' => self.repetition(letter)?,
                '(' => outer_flags.extend(self.open_group()?),
                ')' => {
                    self.flags = outer_flags.pop().ok_or_else(|| self.invalid("a ) has no ("))?;
                    self.out.push(')');
                }
                '|' => self.out.push('|'),
                '.' if self.has('s') => self.out.push_str("(?s:.)"),
                '.' => self.out += &format!("[^{}]", self.line_end()),
                '^' if self.has('m') => {
                    self.out += &format!(r"(?:(?<![^{}]){}(?!\z))", self.line_end(), self.not_in_crlf())
                }
                '^' => self.out.push_str(r"\A"),
                '$' if self.has('m') => self.out += &format!("(?:(?![^{}]){})", self.line_end(), self.not_in_crlf()),
                '$' => self.end_of_text(),
                '[' => self.class(0).map(|class| self.atom(Atom::Class(class)))?,
                '\\' => self.escape_outside_class()?,
                _ => self.atom(Atom::Letter(letter)),
            }
            can_repeat = !matches!(letter, '*' | '+' | '?' | '(' | '|' | '{');
        }
        Ok(())
    }

    fn repetition(&mut self, letter: char) -> Result<()> {
        self.out.push(letter);
        if letter == '{' {
            let counts = self.until('}')?;
            let (least, most) = counts.split_once(',').filter(|(_, most)| !most.is_empty()).unzip();
            let count = |text: Option<&str>| text.unwrap_or(counts.strip_suffix(',').unwrap_or(counts)).parse::<u32>();
            if !matches!((count(least), count(most)), (Ok(least), Ok(most)) if least <= most) {
                return Err(self.invalid("a { begins no repetition; write \\{ for a brace"));
            }
            self.out.extend([counts, "}"]);
        }
        let mode = ["?", "+"].into_iter().find(|mode| self.take(mode));
        self.out.extend(mode);
        Ok(())
    }

    /// Returns the flags that hold after the group, or `None` if it only sets flags.
    fn open_group(&mut self) -> Result<Option<String>> {
        let outer = self.flags.clone();
        if let Some(kind) = ["?=", "?!", "?<=", "?<!", "?>"].into_iter().find(|kind| self.take(kind)) {
            self.out.extend(["(", kind]);
        } else if self.rest.starts_with("?<") || !self.take("?") {
            let name = self.take("?<").then(|| self.until('>')).transpose()?;
            self.names.push(name.map(Into::into));
            self.out.push('(');
        } else {
            let mut is_on = true;
            loop {
                match self.next() {
                    Some(')') => return Ok(None),
                    Some(':') => break self.out.push_str("(?:"),
                    Some('-') if is_on => is_on = false,
                    Some(flag @ ('i' | 'm' | 's' | 'x' | 'd' | 'u' | 'U')) => {
                        self.flags.retain(|other| other != flag);
                        self.flags.extend(is_on.then_some(flag));
                    }
                    _ => return Err(self.invalid("a group begins with an unknown flag")),
                }
            }
        }
        Ok(Some(outer))
    }

    fn end_of_text(&mut self) {
        self.out += &match self.ends {
            LineEndings::WithoutLineBreak => r"\z".into(),
            LineEndings::Any if self.has('d') => r"(?=\n?\z)".into(),
            LineEndings::Any => format!(r"(?:(?=(?:\r\n|[{LINE_END}])?\z){})", self.not_in_crlf()),
        };
    }

    fn line_end(&self) -> &'static str {
        if self.has('d') { r"\n" } else { LINE_END }
    }

    fn not_in_crlf(&self) -> &'static str {
        if self.has('d') { "" } else { r"(?!(?<=\r)\n)" }
    }

    fn escape_outside_class(&mut self) -> Result<()> {
        let is_reference = self.rest.starts_with(|letter| matches!(letter, '1'..='9')) || self.rest.starts_with("k<");
        if let Some(assertion) = ["b", "B", "A", "z"].into_iter().find(|name| self.take(name)) {
            self.out.extend(["\\", assertion]);
        } else if self.take("Z") {
            self.end_of_text();
        } else if self.take("R") {
            self.out += &format!(r"(?:\r\n|[\x0b\x0c{LINE_END}])");
        } else if is_reference {
            let index = self.reference()?;
            self.out += &format!(r"(?{}:\{index})", if self.has('i') { "i" } else { "" });
        } else {
            self.escape().map(|atom| self.atom(atom))?;
        }
        Ok(())
    }

    fn reference(&mut self) -> Result<usize> {
        if self.take("k<") {
            let name = self.until('>')?;
            let index = self.names.iter().position(|known| known.as_deref() == Some(name));
            return index.ok_or_else(|| self.invalid(format!("no group has the name {name}")));
        }
        let mut index = 0;
        while let Some(digit) = self.rest.chars().next().and_then(|letter| letter.to_digit(10))
            && (index == 0 || index * 10 + (digit as usize) < self.names.len())
        {
            (index, self.rest) = (index * 10 + digit as usize, &self.rest[1..]);
        }
        Ok(index)
    }

    fn atom(&mut self, atom: Atom) {
        let folds_unicode = self.has('i') && (self.has('u') || self.has('U'));
        self.out.push_str(if folds_unicode { "(?i:" } else { "" });
        match atom {
            Atom::Class(class) => self.out += &class,
            Atom::Letter(letter) if letter.is_ascii_alphabetic() && self.has('i') => {
                self.out.extend(['[', letter.to_ascii_lowercase(), letter.to_ascii_uppercase(), ']']);
            }
            Atom::Letter(letter) => write_code(&mut self.out, letter),
        }
        self.out.push_str(if folds_unicode { ")" } else { "" });
    }

    /// Translates what follows a `[`.
    fn class(&mut self, depth: usize) -> Result<String> {
        let mut class = String::from(if self.take("^") { "[^" } else { "[" });
        let empty = class.len();
        loop {
            match self.next_significant().ok_or_else(|| self.invalid("a [ is not closed"))? {
                ']' if class.len() > empty => return Ok(class + "]"),
                '[' if depth == CLASS_DEPTH_MAX => return Err(self.invalid("its classes nest too deeply")),
                '[' => class += &self.class(depth + 1)?,
                '&' if self.take("&") => class += "&&",
                letter => match if letter == '\\' { self.escape()? } else { Atom::Letter(letter) } {
                    Atom::Class(inner) => class += &inner,
                    Atom::Letter(first) => self.range(first, &mut class)?,
                },
            }
        }
    }

    fn range(&mut self, first: char, class: &mut String) -> Result<()> {
        let is_range = !self.rest.starts_with("-]") && !self.rest.starts_with("-[") && self.take("-");
        let last = match if is_range { self.next() } else { None } {
            Some('\\') => self.escape()?,
            other => Atom::Letter(other.unwrap_or(first)),
        };
        let Atom::Letter(last) = last else { return Err(self.invalid("a range ends in a class")) };
        if last < first {
            return Err(self.invalid("a range ends before it begins"));
        }
        write_code(class, first);
        class.push('-');
        write_code(class, last);
        if self.has('i') {
            let letters = (first..=last.min('z')).filter(char::is_ascii_alphabetic);
            class.extend(letters.map(|letter| char::from(letter as u8 ^ 0x20)));
        }
        Ok(())
    }

    /// Translates what follows a backslash and stands for one character.
    fn escape(&mut self) -> Result<Atom> {
        let letter = self.next().ok_or_else(|| self.invalid("it ends with a backslash"))?;
        let members = match letter.to_ascii_lowercase() {
            kind @ ('d' | 's' | 'w') if self.has('U') => format!("\\{kind}"),
            'd' => "0-9".into(),
            's' => r"\x20\t-\r".into(),
            'w' => "0-9A-Za-z_".into(),
            'h' => r"\t\x{180e}\p{Zs}".into(),
            'v' => format!(r"\x0b\x0c{LINE_END}"),
            'p' => self.property()?,
            _ => return self.escaped_letter(letter).map(Atom::Letter),
        };
        Ok(Atom::Class(format!("[{}{members}]", if letter.is_ascii_uppercase() { "^" } else { "" })))
    }

    fn escaped_letter(&mut self, letter: char) -> Result<char> {
        let code = match letter {
            't' => Some(9),
            'n' => Some(10),
            'f' => Some(12),
            'r' => Some(13),
            'a' => Some(7),
            'e' => Some(27),
            'c' => self.next().map(|letter| letter as u32 ^ 64),
            '0' => (1..=if self.rest < "4" { 3 } else { 2 }).rev().find_map(|digits| self.code(digits, 8)),
            'x' if self.take("{") => u32::from_str_radix(self.until('}')?, 16).ok(),
            'x' => self.code(2, 16),
            'u' => match self.code(4, 16) {
                Some(high @ 0xD800..0xDC00) if self.take(r"\u") => {
                    self.code(4, 16).map(|low| 0x10000 + ((high & 0x3FF) << 10) + (low & 0x3FF))
                }
                code => code,
            },
            'G' | 'X' | 'N' => return Err(refusal(format!("\\{letter} in regular expressions"), "")),
            _ => (!letter.is_ascii_alphanumeric()).then_some(letter as u32),
        };
        if matches!(code, Some(0xD800..0xE000)) {
            return Err(refusal("half a surrogate pair in a regular expression", "write \\x{10000}-\\x{10FFFF}"));
        }
        code.and_then(char::from_u32).ok_or_else(|| self.invalid(format!("the escape \\{letter} means no character")))
    }

    fn property(&mut self) -> Result<String> {
        let name = if self.take("{") { self.until('}')?.to_owned() } else { self.next().into_iter().collect() };
        let name = match name.as_str() {
            "Lower" | "Upper" if self.has('i') => "Alpha",
            "Lu" | "Ll" | "Lt" if self.has('i') => "LC",
            "javaLowerCase" => "Lowercase",
            "javaUpperCase" => "Uppercase",
            "InBasicLatin" | "InBASIC_LATIN" => "ASCII",
            "InCombiningDiacriticalMarks" => return Ok(r"\x{300}-\x{36f}".into()),
            other => other,
        };
        match POSIX_CLASSES.contains(&name) {
            true if !self.has('U') => Ok(format!("[:{}:]", name.to_lowercase())),
            false if !name.starts_with("java") && (!name.starts_with("In") || name == "Inherited") => {
                Ok(format!(r"\p{{{}}}", name.strip_prefix("Is").unwrap_or(name)))
            }
            _ => Err(refusal(
                format!("\\p{{{name}}} in this regular expression"),
                "name a script, a category or a range",
            )),
        }
    }

    fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    fn next(&mut self) -> Option<char> {
        self.rest.chars().next().inspect(|letter| self.rest = &self.rest[letter.len_utf8()..])
    }

    /// With the flag `x`, skips spaces and comments.
    fn next_significant(&mut self) -> Option<char> {
        loop {
            match self.next()? {
                ' ' | '\t'..='\r' if self.has('x') => {}
                '#' if self.has('x') => self.rest = self.rest.trim_start_matches(|letter| !LINE_ENDS.contains(&letter)),
                letter => return Some(letter),
            }
        }
    }

    fn take(&mut self, wanted: &str) -> bool {
        self.rest.strip_prefix(wanted).map(|rest| self.rest = rest).is_some()
    }

    fn until(&mut self, end: char) -> Result<&'a str> {
        let (front, rest) = self.rest.split_once(end).ok_or_else(|| self.invalid(format!("a {end} is missing")))?;
        self.rest = rest;
        Ok(front)
    }

    fn code(&mut self, digits: usize, radix: u32) -> Option<u32> {
        let (front, rest) = self.rest.split_at_checked(digits)?;
        u32::from_str_radix(front, radix).ok().inspect(|_| self.rest = rest)
    }

    fn invalid(&self, why: impl Display) -> DataFusionError {
        invalid(self.pattern, why)
    }
}
