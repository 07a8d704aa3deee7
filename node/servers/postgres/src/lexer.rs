//! Cuts SQL into tokens, one at a time and without allocating. It knows only quotes, comments and parentheses.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenKind {
    /// A keyword, a name or digits.
    Word,
    QuotedName,
    Text,
    /// `$1`, with its number.
    Parameter(usize),
    Symbol,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Token<'a> {
    pub kind: TokenKind,
    pub text: &'a str,
    /// The offset of its first byte.
    pub start: usize,
    /// The parentheses around it. A parenthesis does not count itself.
    pub depth: usize,
}

impl Token<'_> {
    pub(crate) fn is(&self, word: &str) -> bool {
        self.text.eq_ignore_ascii_case(word)
    }

    pub(crate) fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(word))
    }

    pub(crate) fn end(&self) -> usize {
        self.start + self.text.len()
    }

    /// A word in lowercase, or what stands between quotes.
    pub(crate) fn value(&self) -> Option<String> {
        if self.kind == TokenKind::Word {
            return Some(self.text.to_lowercase());
        }
        let escaped = self.text.strip_prefix(['E', 'e']);
        let (quote, rest) = escaped.unwrap_or(self.text).split_at_checked(1).filter(|(quote, _)| *quote != "$")?;
        let inner = rest.strip_suffix(quote)?.replace(&quote.repeat(2), quote);
        if escaped.is_some() { String::from_utf8(unescape(inner.as_bytes())).ok() } else { Some(inner) }
    }
}

#[derive(Clone)]
pub(crate) struct Lexer<'a> {
    sql: &'a str,
    at: usize,
    depth: usize,
}

impl<'a> Lexer<'a> {
    pub(crate) fn new(sql: &'a str) -> Self {
        Self { sql, at: 0, depth: 0 }
    }

    /// The end of the last token.
    pub(crate) fn offset(&self) -> usize {
        self.at
    }

    pub(crate) fn peek(&self) -> Option<Token<'a>> {
        self.clone().next()
    }

    /// Consumes these tokens, which are separated by spaces, if they come next.
    pub(crate) fn eat(&mut self, words: &str) -> bool {
        let mut ahead = self.clone();
        let are_next = words.split(' ').all(|word| ahead.next().is_some_and(|token| token.is(word)));
        if are_next {
            *self = ahead;
        }
        are_next
    }

    pub(crate) fn eat_any<'w>(&mut self, choices: &[&'w str]) -> Option<&'w str> {
        choices.iter().copied().find(|words| self.eat(words))
    }

    /// Consumes a pair of parentheses, and returns the range between them.
    pub(crate) fn parenthesized(&mut self) -> Option<std::ops::Range<usize>> {
        let open = self.peek().filter(|token| token.is("("))?;
        Some(open.end()..self.find(|token| token.depth == open.depth && token.is(")"))?.start)
    }
}

impl<'a> Iterator for Lexer<'a> {
    type Item = Token<'a>;

    /// A quote or comment without an end takes the rest of the text, which the engine then refuses.
    fn next(&mut self) -> Option<Token<'a>> {
        let rest = skip_blanks(&self.sql[self.at..]);
        let word = |text: &str, with_dollar: bool| {
            let is_part = |c: char| c.is_alphanumeric() || c == '_' || with_dollar && c == '$';
            text.find(|c| !is_part(c)).unwrap_or(text.len())
        };
        let (kind, length) = match rest.as_bytes() {
            [] => return None,
            [b'/', b'*', ..] => (TokenKind::Symbol, rest.len()),
            [b'\'', ..] => (TokenKind::Text, quoted_length(rest, false)),
            [b'E' | b'e', b'\'', ..] => (TokenKind::Text, 1 + quoted_length(&rest[1..], true)),
            [b'"' | b'`', ..] => (TokenKind::QuotedName, quoted_length(rest, false)),
            [b'$', ..] => {
                let end = 1 + word(&rest[1..], false);
                match rest.split_at_checked(end + 1).filter(|(tag, _)| tag.ends_with('$')) {
                    Some((tag, text)) => (TokenKind::Text, text.find(tag).map_or(rest.len(), |at| at + 2 * tag.len())),
                    None => (rest[1..end].parse().map_or(TokenKind::Symbol, TokenKind::Parameter), end),
                }
            }
            _ => match word(rest, true) {
                0 => (TokenKind::Symbol, rest.chars().next()?.len_utf8()),
                length => (TokenKind::Word, length),
            },
        };
        let (text, start) = (&rest[..length], self.sql.len() - rest.len());
        let depth = self.depth.saturating_sub(usize::from(text == ")"));
        (self.at, self.depth) = (start + length, depth + usize::from(text == "("));
        Some(Token { kind, text, start, depth })
    }
}

fn skip_blanks(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        text = match text.as_bytes() {
            [b'-', b'-', ..] => text.split_once('\n').map_or("", |(_, rest)| rest),
            [b'/', b'*', ..] => match comment_length(text.as_bytes()) {
                Some(length) => &text[length..],
                None => return text,
            },
            _ => return text,
        };
    }
}

/// Comments nest.
fn comment_length(text: &[u8]) -> Option<usize> {
    let (mut at, mut depth) = (2, 1);
    while depth > 0 {
        (at, depth) = match text.get(at..at + 2)? {
            b"/*" => (at + 2, depth + 1),
            b"*/" => (at + 2, depth - 1),
            _ => (at + 1, depth),
        };
    }
    Some(at)
}

fn quoted_length(text: &str, has_escapes: bool) -> usize {
    let (bytes, mut at) = (text.as_bytes(), 1);
    while let Some(&byte) = bytes.get(at) {
        if byte == bytes[0] && bytes.get(at + 1) != Some(&byte) {
            return at + 1;
        }
        at += if byte == bytes[0] || has_escapes && byte == b'\\' { 2 } else { 1 };
    }
    bytes.len()
}

/// Resolves the backslashes of `E'…'` and of COPY's text format.
pub(crate) fn unescape(text: &[u8]) -> Vec<u8> {
    let (mut bytes, mut out) = (text.iter().copied().peekable(), Vec::with_capacity(text.len()));
    while let Some(byte) = bytes.next() {
        let Some(escaped) = bytes.next_if(|_| byte == b'\\') else {
            out.push(byte);
            continue;
        };
        let mut two_digits = |first: Option<u32>, radix: u32| {
            let next = |_| char::from(bytes.next_if(|byte| char::from(*byte).is_digit(radix))?).to_digit(radix);
            let digits = first.into_iter().chain((0..2).map_while(next));
            digits.reduce(|sum, digit| sum * radix + digit).map_or(escaped, |code| code as u8)
        };
        out.push(match escaped {
            b'0'..=b'7' => two_digits(Some(u32::from(escaped - b'0')), 8),
            b'x' => two_digits(None, 16),
            _ => CONTROL_LETTERS.iter().position(|letter| *letter == escaped).map_or(escaped, |at| 8 + at as u8),
        });
    }
    out
}

/// The letters that stand for the bytes 8 to 13 after a backslash.
pub(crate) const CONTROL_LETTERS: &[u8; 6] = b"btnvfr";
