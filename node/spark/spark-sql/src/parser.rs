//! The parser's state: its position among the tokens, the names in scope, and its bounds.

use std::collections::BTreeMap;

use shoal_spark_plan::{EXPRESSION_DEPTH_MAX, Expression, Plan, RelationId, spark_error, with_stack};
use shoal_types::{Error, Result};

use crate::token::{Token, TokenKind, tokenize, without_backticks};
use crate::{SqlBindings, TEXT_BYTES_MAX, parse_name, query};

/// Words that end an expression or a table. Without `AS` they are no alias. Spark reserves no other words.
const CLAUSE_WORDS: [&str; 34] = [
    "ANTI",
    "AS",
    "CLUSTER",
    "CROSS",
    "DISTRIBUTE",
    "EXCEPT",
    "FOR",
    "FROM",
    "FULL",
    "GROUP",
    "HAVING",
    "INNER",
    "INTERSECT",
    "JOIN",
    "LATERAL",
    "LEFT",
    "LIMIT",
    "MINUS",
    "NATURAL",
    "OFFSET",
    "ON",
    "ORDER",
    "PIVOT",
    "QUALIFY",
    "RIGHT",
    "SELECT",
    "SEMI",
    "SORT",
    "TABLESAMPLE",
    "UNION",
    "UNPIVOT",
    "USING",
    "WHERE",
    "WINDOW",
];

/// Characters of a token that an error repeats.
const SHOWN_CHARS: usize = 40;

/// The stack that cloning the deepest expression may take.
const CLONE_STACK_BYTES: usize = 8 << 20;

pub(crate) struct SqlParser<'a> {
    pub text: &'a str,
    pub bindings: &'a SqlBindings,
    pub plan: &'a mut Plan,
    /// The index of the next token.
    pub at: usize,
    /// Common table expressions and bound DataFrames. The innermost comes last.
    pub tables: Vec<(String, RelationId)>,
    /// The index of the definition of each named window, by its name in lower case.
    pub windows: BTreeMap<String, usize>,
    tokens: Vec<Token<'a>>,
    /// For each token, whether a query begins with it.
    begins_query: Vec<bool>,
    /// The level of the expression that is being parsed, and that of its deepest part so far.
    level: usize,
    deepest: usize,
    /// The bytes of text that the plan has more than once.
    repeated_bytes: usize,
}

/// An expression with the bytes of text that it stands for.
pub(crate) struct MeasuredExpression {
    pub expression: Expression,
    pub bytes: usize,
}

impl<'a> SqlParser<'a> {
    pub(crate) fn new(text: &'a str, bindings: &'a SqlBindings, plan: &'a mut Plan) -> Result<Self> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(too_large());
        }
        let (tokens, tables, windows) = (tokenize(text), bindings.relations.clone(), BTreeMap::new());
        let begins_query = query::beginnings(&tokens);
        let (at, level, deepest, repeated_bytes) = (0, 0, 0, 0);
        Ok(Self { text, bindings, plan, at, tables, windows, tokens, begins_query, level, deepest, repeated_bytes })
    }

    /// Applies a rule to all of the text. Semicolons may follow.
    pub(crate) fn whole<T>(mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        with_stack(|| {
            let parsed = rule(&mut self)?;
            while self.eat(";") {}
            if self.peek(0).kind == TokenKind::End { Ok(parsed) } else { Err(self.expected("the end of the text")) }
        })
    }

    pub(crate) fn token(&self, index: usize) -> Token<'a> {
        self.tokens[index.min(self.tokens.len() - 1)]
    }

    pub(crate) fn peek(&self, ahead: usize) -> Token<'a> {
        self.token(self.at + ahead)
    }

    /// Returns the tokens from here to the closing bracket, without those in inner brackets.
    pub(crate) fn tokens_ahead(&self) -> impl Iterator<Item = Token<'a>> {
        let tokens = std::iter::successors(Some(self.peek(0)), |token| Some(self.token(token.next)));
        tokens.take_while(|token| token.kind != TokenKind::End && !token.is(")"))
    }

    pub(crate) fn advance(&mut self) -> Token<'a> {
        self.at += 1;
        self.token(self.at - 1)
    }

    /// Whether these keywords and symbols come next. Spaces separate them: `GROUP BY`.
    pub(crate) fn sees(&self, phrase: &str) -> bool {
        let first = self.peek(0).text;
        let may_match = phrase.get(..first.len()).is_some_and(|start| start.eq_ignore_ascii_case(first));
        may_match && phrase.split(' ').enumerate().all(|(ahead, word)| self.peek(ahead).is(word))
    }

    pub(crate) fn sees_query(&self, ahead: usize) -> bool {
        self.begins_query.get(self.at + ahead) == Some(&true)
    }

    /// Skips a phrase if it comes next.
    pub(crate) fn eat(&mut self, phrase: &str) -> bool {
        let is_next = self.sees(phrase);
        if is_next {
            self.at += phrase.split(' ').count();
        }
        is_next
    }

    /// Skips the first of these phrases that comes next, and returns it.
    pub(crate) fn eat_any(&mut self, phrases: &[&'static str]) -> Option<&'static str> {
        phrases.iter().copied().find(|phrase| self.eat(phrase))
    }

    pub(crate) fn expect(&mut self, phrase: &str) -> Result<()> {
        if self.eat(phrase) { Ok(()) } else { Err(self.expected(&format!("'{phrase}'"))) }
    }

    /// Applies a rule if a phrase introduces it.
    pub(crate) fn after<T>(&mut self, phrase: &str, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        self.eat(phrase).then(|| rule(self)).transpose()
    }

    /// Parses one item or more, with commas between.
    pub(crate) fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.eat(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub(crate) fn bracketed<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.expect("(")?;
        self.closed(rule)
    }

    /// Applies a rule that `)` must follow.
    pub(crate) fn closed<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let inside = rule(self)?;
        self.expect(")")?;
        Ok(inside)
    }

    pub(crate) fn bracketed_list<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.bracketed(|parser| parser.list(item))
    }

    pub(crate) fn identifier(&mut self) -> Result<String> {
        match self.peek(0).kind {
            TokenKind::Word => Ok(self.advance().text.into()),
            TokenKind::QuotedName => Ok(without_backticks(self.advance().text)),
            _ => Err(self.expected("a name")),
        }
    }

    /// Parses `(a, b)` if it comes next.
    pub(crate) fn column_names(&mut self) -> Result<Vec<String>> {
        if self.sees("(") && !self.sees_query(1) { self.bracketed_list(Self::identifier) } else { Ok(Vec::new()) }
    }

    /// Parses `a.b.c` or `IDENTIFIER('a.b.c')`.
    pub(crate) fn name(&mut self) -> Result<Vec<String>> {
        let mut parts = match self.sees("IDENTIFIER (") {
            true => {
                self.advance();
                parse_name(&self.bracketed(Self::constant_text)?)?
            }
            false => vec![self.identifier()?],
        };
        while self.sees(".") && self.peek(1).is_name() {
            self.advance();
            parts.push(self.identifier()?);
        }
        Ok(parts)
    }

    /// Parses `[AS] name` if it comes next.
    pub(crate) fn alias(&mut self) -> Result<Option<String>> {
        let (word, then) = (self.peek(0), self.peek(1));
        // A word with nothing behind it begins no clause: `SELECT 1 offset, 2`.
        let stands_alone = then.is_any(&[",", ")", "FROM"]) && !word.is_any(&["AS", "FROM", "SELECT"]);
        let is_alias = word.is_name() && (!is_clause_word(word) || stands_alone);
        (is_alias || self.eat("AS")).then(|| self.identifier()).transpose()
    }

    /// Applies a rule one level further down.
    pub(crate) fn nested<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let (level, deepest) = (self.level, self.deepest);
        (self.level, self.deepest) = (level + 1, level);
        self.deepen(1)?;
        let parsed = with_stack(|| rule(self));
        (self.level, self.deepest) = (level, self.deepest.max(deepest));
        parsed
    }

    /// Notes that what has been parsed at this level gets further levels above it, as `a` does in `a + b`.
    pub(crate) fn deepen(&mut self, levels: usize) -> Result<()> {
        self.deepest += levels;
        if self.deepest <= EXPRESSION_DEPTH_MAX {
            return Ok(());
        }
        let what = format!("[PLAN_TOO_LARGE] The SQL text nests more than {EXPRESSION_DEPTH_MAX} levels deep.");
        Err(Error::invalid(what, "compute a part of it in a column or a view of its own"))
    }

    pub(crate) fn measured(
        &mut self,
        rule: impl FnOnce(&mut Self) -> Result<Expression>,
    ) -> Result<MeasuredExpression> {
        let before = self.progress();
        Ok(MeasuredExpression { expression: rule(self)?, bytes: self.progress() - before })
    }

    /// Returns the bytes of text so far, with those that are repeated.
    pub(crate) fn progress(&self) -> usize {
        self.peek(0).start + self.repeated_bytes
    }

    /// Copies an expression that stands for so many bytes of text.
    pub(crate) fn copy(&mut self, expression: &Expression, bytes: usize) -> Result<Expression> {
        const SHALLOW_BYTES_MAX: usize = 200;
        self.repeat(bytes)?;
        let stack_bytes = if bytes > SHALLOW_BYTES_MAX { CLONE_STACK_BYTES } else { 0 };
        Ok(stacker::maybe_grow(stack_bytes, CLONE_STACK_BYTES, || expression.clone()))
    }

    /// Counts text that the plan has once more. Unbounded, repetitions within repetitions would be exponential.
    pub(crate) fn repeat(&mut self, bytes: usize) -> Result<()> {
        self.repeated_bytes += bytes;
        if self.repeated_bytes > TEXT_BYTES_MAX { Err(too_large()) } else { Ok(()) }
    }

    /// Returns the syntax error for the next token.
    pub(crate) fn expected(&self, what: &str) -> Error {
        let near = match self.peek(0) {
            Token { kind: TokenKind::End, .. } => "end of input".into(),
            token => format!("'{}'", token.text.chars().take(SHOWN_CHARS).collect::<String>()),
        };
        self.error("PARSE_SYNTAX_ERROR", &format!("Syntax error at or near {near}: expected {what}."))
    }

    /// Returns an error with the position of the next token.
    pub(crate) fn error(&self, class: &str, message: &str) -> Error {
        let before = &self.text[..self.peek(0).start];
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|letter| *letter != '\n').count();
        spark_error(class, format!("{message} (line {line}, pos {column})"))
    }
}

pub(crate) fn is_clause_word(token: Token<'_>) -> bool {
    token.is_any(&CLAUSE_WORDS)
}

fn too_large() -> Error {
    Error::invalid(
        format!("[PLAN_TOO_LARGE] The SQL text, or what it repeats, has more than {} MiB.", TEXT_BYTES_MAX >> 20),
        "put long lists of values into a DataFrame, and join it",
    )
}
