//! Reads enough of the POSIX shell language to tell how each part of a command is quoted.
//!
//! It accepts any text: a quote that is never closed runs to the end, and the shell refuses it later.

use std::ops::Range;

use super::pipelines::{Pipeline, PipelineFinder};

/// Deeper nesting of quotes and substitutions is refused.
const DEPTH_MAX: usize = 64;

/// Shells whose `-c` argument is a command again.
const SHELLS: [&str; 5] = ["sh", "bash", "dash", "ksh", "zsh"];

/// Words after which a command still begins.
const KEYWORDS: [&str; 10] = ["if", "then", "elif", "else", "while", "until", "do", "!", "{", "exec"];

/// Operators of two characters, each with the operator that it counts as. Bash's `|&` ends a pipeline.
const LONG_OPERATORS: [(&str, &str); 7] =
    [("&&", "&&"), ("||", "||"), (";;", ";;"), ("|&", "|&"), (">|", "<"), (">&", "<"), ("<&", "<")];

/// How the shell reads a place in a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quoting {
    Bare,
    Single,
    /// Double quotes, or a here-document that is expanded.
    Double,
    Arithmetic,
    /// A here-document with a quoted delimiter, by its index in [`CommandOutline::literal_documents`].
    LiteralDocument(usize),
    Comment,
}

/// The parts of a command that matter for placeholders and pipelines. Positions are in bytes.
#[derive(Debug, Default)]
pub(super) struct CommandOutline {
    /// Each `{` that is neither escaped nor part of `${`.
    pub(super) braces: Vec<(usize, Quoting)>,
    pub(super) literal_documents: Vec<HereDocument>,
    /// The quoted arguments of `sh -c` and `eval`, with their quotes.
    pub(super) scripts: Vec<Range<usize>>,
    /// Where another argument can be added to the last command, if it can.
    pub(super) last_word_end: Option<usize>,
    pub(super) pipelines: Vec<Pipeline>,
    pub(super) is_too_deep: bool,
}

/// A here-document.
#[derive(Debug, Clone)]
pub(super) struct HereDocument {
    /// The word behind `<<`, as written.
    pub(super) word: Range<usize>,
    /// That word without its quotes.
    pub(super) delimiter: String,
    pub(super) body: Range<usize>,
    strips_tabs: bool,
}

impl CommandOutline {
    pub(super) fn of(command: &str) -> Self {
        let mut lexer = Lexer { text: command, at: 0, depth: 0, pending: Vec::new(), outline: Self::default() };
        lexer.commands(None);
        lexer.outline
    }
}

struct Lexer<'a> {
    text: &'a str,
    at: usize,
    depth: usize,
    /// Here-documents whose bodies begin on the next line.
    pending: Vec<HereDocument>,
    outline: CommandOutline,
}

impl<'a> Lexer<'a> {
    /// Reads commands up to `end`, or to the end of the text.
    fn commands(&mut self, end: Option<u8>) {
        let (mut words, mut open_cases) = (Vec::<&'a str>::new(), 0_usize);
        let mut pipelines = PipelineFinder::default();
        while let Some(byte) = self.peek() {
            let start = self.at;
            // In a `case`, a parenthesis ends a pattern.
            if Some(byte) == end && (byte != b')' || open_cases == 0) {
                self.at += 1;
                break;
            }
            match byte {
                b' ' | b'\t' => self.at += 1,
                b'\n' => {
                    self.at += 1;
                    words.clear();
                    pipelines.operator("\n", start..self.at);
                    self.document_bodies();
                }
                b'#' => {
                    let rest = &self.text.as_bytes()[self.at..];
                    let length = rest.iter().position(|byte| *byte == b'\n' || *byte == b'`' && end == Some(b'`'));
                    self.literal(self.at + length.unwrap_or(rest.len()), Quoting::Comment);
                }
                _ if self.eat("\\\n") => {}
                _ if self.eat("<<<") => pipelines.operator("<", start..self.at),
                _ if self.eat("<<") => {
                    self.document_word(end);
                    pipelines.operator("<", start..self.at);
                }
                b';' | b'&' | b'|' | b'(' | b')' | b'<' | b'>' => {
                    let operator = self.operator(pipelines.is_passive());
                    words.clear();
                    pipelines.operator(operator, start..self.at);
                    self.outline.last_word_end = (operator == "<").then_some(self.at);
                }
                _ => {
                    let range = self.word(end);
                    let word = &self.text[range.clone()];
                    pipelines.word(word, range.clone());
                    if takes_script(&words) && is_one_quote(word) {
                        self.outline.scripts.push(range);
                    }
                    match word {
                        "case" if words.is_empty() => open_cases += 1,
                        "esac" if words.is_empty() => open_cases = open_cases.saturating_sub(1),
                        _ => {}
                    }
                    let is_before_command = words.is_empty() && (KEYWORDS.contains(&word) || is_assignment(word));
                    if !is_before_command {
                        words.push(word);
                    }
                    self.outline.last_word_end = (!words.is_empty()).then_some(self.at);
                }
            }
        }
        self.outline.pipelines.extend(pipelines.finish(end.is_none()));
    }

    /// Reads an operator, or all within parentheses. Any redirection is returned as `<`.
    fn operator(&mut self, is_passive: bool) -> &'a str {
        if let Some((_, operator)) = LONG_OPERATORS.into_iter().find(|(text, _)| self.eat(text)) {
            return operator;
        }
        let operator = &self.text[self.at..=self.at];
        self.at += 1;
        if operator == "(" {
            // Bash computes within double parentheses.
            let kept = (is_passive || self.peek() == Some(b'(')).then_some(self.outline.pipelines.len());
            self.nested(|lexer| lexer.commands(Some(b')')));
            self.outline.pipelines.truncate(kept.unwrap_or(usize::MAX));
        }
        if operator == ">" { "<" } else { operator }
    }

    fn word(&mut self, end: Option<u8>) -> Range<usize> {
        let (start, mut open_parameters) = (self.at, 0_usize);
        while let Some(byte) = self.peek() {
            let is_separator = open_parameters == 0 && b" \t\n;&|()<>".contains(&byte);
            if is_separator || byte == b'`' && end == Some(byte) {
                break;
            }
            open_parameters += usize::from(self.text[self.at..].starts_with("${"));
            open_parameters = open_parameters.saturating_sub(usize::from(byte == b'}'));
            match byte {
                b'\'' => {
                    self.at += 1;
                    let length = self.text[self.at..].find('\'').unwrap_or(self.text.len() - self.at);
                    self.literal(self.at + length, Quoting::Single);
                    self.eat("'");
                }
                b'"' => {
                    self.at += 1;
                    while self.peek().is_some() && !self.eat("\"") {
                        self.expanded(Quoting::Double);
                    }
                }
                _ => self.expanded(Quoting::Bare),
            }
        }
        start..self.at
    }

    /// Reads one character, escape or substitution where the shell expands text.
    fn expanded(&mut self, quoting: Quoting) {
        if self.eat("$((") {
            self.nested(Self::arithmetic);
        } else if self.eat("$(") {
            self.nested(|lexer| lexer.commands(Some(b')')));
        } else if self.eat("`") {
            self.nested(|lexer| lexer.commands(Some(b'`')));
        } else if self.eat("\\") {
            // Within quotes a backslash does not escape a brace.
            if quoting == Quoting::Bare || self.peek() != Some(b'{') {
                self.skip_char();
            }
        } else if !self.eat("$$") && !self.eat("${") {
            if self.peek() == Some(b'{') {
                self.outline.braces.push((self.at, quoting));
            }
            self.skip_char();
        }
    }

    fn arithmetic(&mut self) {
        let mut open = 2;
        while let Some(byte) = self.peek().filter(|_| open > 0) {
            open += i32::from(byte == b'(') - i32::from(byte == b')');
            self.expanded(Quoting::Arithmetic);
        }
    }

    /// Reads up to `end`, where the shell expands nothing.
    fn literal(&mut self, end: usize, quoting: Quoting) {
        let start = std::mem::replace(&mut self.at, end);
        self.outline.braces.extend(self.text[start..end].match_indices('{').map(|(at, _)| (start + at, quoting)));
    }

    fn document_word(&mut self, end: Option<u8>) {
        let strips_tabs = self.eat("-");
        while self.eat(" ") || self.eat("\t") {}
        let braces = self.outline.braces.len();
        let word = self.word(end);
        self.outline.braces.truncate(braces);
        let delimiter = self.text[word.clone()].replace(['\'', '"', '\\'], "");
        self.pending.push(HereDocument { word, delimiter, body: 0..0, strips_tabs });
        self.outline.last_word_end = Some(self.at);
    }

    fn document_bodies(&mut self) {
        let (text, last_word_end) = (self.text, self.outline.last_word_end);
        for mut document in std::mem::take(&mut self.pending) {
            let is_body = |line: &&str| {
                let line = if document.strips_tabs { line.trim_start_matches('\t') } else { line };
                line.trim_end_matches('\n') != document.delimiter
            };
            let end = self.at + text[self.at..].split_inclusive('\n').take_while(is_body).map(str::len).sum::<usize>();
            if document.word.len() == document.delimiter.len() {
                self.text = &text[..end];
                while self.peek().is_some() {
                    self.expanded(Quoting::Double);
                }
                self.text = text;
            } else {
                document.body = self.at..end;
                self.literal(end, Quoting::LiteralDocument(self.outline.literal_documents.len()));
                self.outline.literal_documents.push(document);
            }
            self.at = text[end..].find('\n').map_or(text.len(), |length| end + length + 1);
        }
        self.outline.last_word_end = last_word_end;
    }

    fn nested(&mut self, read: impl FnOnce(&mut Self)) {
        if self.depth >= DEPTH_MAX {
            (self.outline.is_too_deep, self.at) = (true, self.text.len());
            return;
        }
        self.depth += 1;
        read(self);
        self.depth -= 1;
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn eat(&mut self, expected: &str) -> bool {
        let is_there = self.text[self.at..].starts_with(expected);
        self.at += if is_there { expected.len() } else { 0 };
        is_there
    }

    fn skip_char(&mut self) {
        self.at += self.text[self.at..].chars().next().map_or(0, char::len_utf8);
    }
}

/// Whether the next argument of a command is a script for a shell with the same variables.
fn takes_script(words: &[&str]) -> bool {
    match words {
        ["eval"] => true,
        [shell, options @ .., last] => {
            let is_option = |word: &&str| word.starts_with('-') || *word == "pipefail";
            SHELLS.contains(&shell.rsplit('/').next().unwrap_or(shell))
                && options.iter().all(is_option)
                && last.starts_with('-')
                && last.ends_with('c')
        }
        _ => false,
    }
}

/// Whether a word is one quoted text, in which the shell runs no command.
fn is_one_quote(word: &str) -> bool {
    let inside = |quote: char| word.strip_prefix(quote)?.strip_suffix(quote);
    let is_plain = |text: &str| {
        let unescaped = text.replace(r"\\", "").replace("\\\"", "").replace(r"\$", "").replace(r"\`", "");
        !unescaped.contains(['"', '`']) && !unescaped.contains("$(")
    };
    inside('\'').is_some_and(|text| !text.contains('\'')) || inside('"').is_some_and(is_plain)
}

pub(super) fn is_assignment(word: &str) -> bool {
    word.split_once('=').is_some_and(|(name, _)| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'))
}
