//! Cuts a text into tokens.

/// Operators of several characters. `>>` is two tokens, since it also closes two types.
const SYMBOLS: [&str; 14] = ["<=>", "<=", ">=", "<>", "!=", "==", "!<", "!>", "<<", "||", "|>", "::", "->", "=>"];

const NUMBER_SUFFIXES: [&str; 7] = ["", "L", "S", "Y", "D", "F", "BD"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenKind {
    /// A keyword or a name.
    Word,
    /// A name in backticks.
    QuotedName,
    /// Without a sign, with its suffix.
    Number,
    /// With its quotes, and with the `r` of a raw string.
    Text,
    /// The `?` of this number.
    Marker(usize),
    /// An operator, or a character that no rule accepts.
    Symbol,
    End,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Token<'a> {
    pub kind: TokenKind,
    pub text: &'a str,
    /// In bytes.
    pub start: usize,
    /// The index of the token that follows. That of `(` is behind its `)`.
    pub next: usize,
}

impl Token<'_> {
    /// Whether it is this keyword or symbol.
    pub(crate) fn is(&self, text: &str) -> bool {
        self.text.eq_ignore_ascii_case(text)
    }

    pub(crate) fn is_any(&self, texts: &[&str]) -> bool {
        texts.iter().any(|text| self.is(text))
    }

    pub(crate) fn is_name(&self) -> bool {
        matches!(self.kind, TokenKind::Word | TokenKind::QuotedName)
    }
}

/// Returns the tokens of a text, the last of which is [`TokenKind::End`]. Any text has tokens, since `SET`
/// takes any value.
pub(crate) fn tokenize(text: &str) -> Vec<Token<'_>> {
    let (mut tokens, mut open) = (Vec::<Token<'_>>::new(), Vec::new());
    let (mut rest, mut markers, mut is_in_hint) = (text.trim_start(), 0, false);
    while !rest.is_empty() {
        let takes_hint = tokens.last().is_some_and(|last| last.is_any(&["SELECT", "*/"]));
        let (kind, length) = if takes_hint && rest.starts_with("/*+") {
            is_in_hint = true;
            (TokenKind::Symbol, 3)
        } else if is_in_hint && rest.starts_with("*/") {
            is_in_hint = false;
            (TokenKind::Symbol, 2)
        } else if rest.starts_with("--") || rest.starts_with("/*") {
            if let Some(length) = comment_length(rest) {
                rest = rest[length..].trim_start();
                continue;
            }
            (TokenKind::Symbol, rest.len())
        } else if rest.starts_with('?') {
            markers += 1;
            (TokenKind::Marker(markers - 1), 1)
        } else {
            first_token(rest)
        };
        let token = Token { kind, text: &rest[..length], start: text.len() - rest.len(), next: tokens.len() + 1 };
        if token.is("(") {
            open.push(tokens.len());
        } else if token.is(")")
            && let Some(bracket) = open.pop()
        {
            tokens[bracket].next = token.next;
        }
        tokens.push(token);
        rest = rest[length..].trim_start();
    }
    for bracket in open {
        tokens[bracket].next = tokens.len();
    }
    tokens.push(Token { kind: TokenKind::End, text: "", start: text.len(), next: tokens.len() });
    tokens
}

/// Returns the kind and the length of the token that a text begins with.
fn first_token(text: &str) -> (TokenKind, usize) {
    // A quote that is never closed makes one bad token of all that follows.
    let closed = |kind, length: Option<usize>| length.map_or((TokenKind::Symbol, text.len()), |length| (kind, length));
    match text.as_bytes() {
        [b'`', ..] => return closed(TokenKind::QuotedName, quoted_length(text, false)),
        [b'\'' | b'"', ..] => return closed(TokenKind::Text, quoted_length(text, true)),
        [b'r' | b'R', quote @ (b'\'' | b'"'), ..] => {
            return closed(TokenKind::Text, text[2..].find(char::from(*quote)).map(|end| end + 3));
        }
        _ => {}
    }
    if let Some(length) = number_length(text) {
        return (TokenKind::Number, length);
    }
    match (word_length(text), SYMBOLS.iter().find(|symbol| text.starts_with(**symbol))) {
        (0, Some(symbol)) => (TokenKind::Symbol, symbol.len()),
        (0, None) => (TokenKind::Symbol, text.chars().next().map_or(0, char::len_utf8)),
        (length, _) => (TokenKind::Word, length),
    }
}

fn word_length(text: &str) -> usize {
    text.find(|letter: char| !letter.is_alphanumeric() && letter != '_').unwrap_or(text.len())
}

/// Digits before other letters than a suffix begin a name: `2nd`.
fn number_length(text: &str) -> Option<usize> {
    let digits_from = |at: usize| at + text[at..].bytes().take_while(u8::is_ascii_digit).count();
    let mut length = digits_from(0);
    if text[length..].starts_with('.') {
        length = digits_from(length + 1);
    }
    if matches!(&text[..length], "" | ".") {
        return None;
    }
    match &text.as_bytes()[length..] {
        [b'e' | b'E', b'0'..=b'9', ..] => length = digits_from(length + 1),
        [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] => length = digits_from(length + 2),
        _ => {}
    }
    let suffix = &text[length..length + word_length(&text[length..])];
    NUMBER_SUFFIXES.iter().any(|known| known.eq_ignore_ascii_case(suffix)).then_some(length + suffix.len())
}

/// Returns the length of what the first character of `text` quotes, with both quotes. A doubled quote closes nothing.
pub(crate) fn quoted_length(text: &str, has_escapes: bool) -> Option<usize> {
    let (bytes, mut at) = (text.as_bytes(), 1);
    let quote = bytes.first()?;
    loop {
        at += match bytes.get(at)? {
            b'\\' if has_escapes => 2,
            byte if byte != quote => 1,
            _ if bytes.get(at + 1) == Some(quote) => 2,
            _ => return Some(at + 1),
        };
    }
}

pub(crate) fn without_backticks(quoted: &str) -> String {
    quoted[1..quoted.len() - 1].replace("``", "`")
}

/// Bracketed comments nest. Returns `None` for one that is never closed.
fn comment_length(text: &str) -> Option<usize> {
    if text.starts_with("--") {
        return Some(text.find(['\n', '\r']).unwrap_or(text.len()));
    }
    let (mut depth, mut at) = (1, 2);
    while depth > 0 {
        (depth, at) = match text.as_bytes().get(at..at + 2)? {
            b"/*" => (depth + 1, at + 2),
            b"*/" => (depth - 1, at + 2),
            _ => (depth, at + 1),
        };
    }
    Some(at)
}
