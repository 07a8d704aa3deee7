//! Numbers, strings and typed literals, and what must be constant when it is parsed.

use shoal_spark_plan::{Expression, Literal, SparkType, unsupported, with_stack};
use shoal_types::Result;

use crate::parser::SqlParser;
use crate::token::TokenKind;

impl SqlParser<'_> {
    /// Parses a literal if one comes next.
    pub(crate) fn literal(&mut self) -> Result<Option<Expression>> {
        let (first, second) = (self.peek(0), self.peek(1));
        let literal = match (first.kind, second.kind) {
            (TokenKind::Number, _) => self.number("")?,
            (_, TokenKind::Number) if self.eat("-") => self.number("-")?,
            (TokenKind::Text, _) => Literal::String(self.string()?),
            _ if self.eat("NULL") => Literal::Null(SparkType::Null),
            _ if self.eat("TRUE") => Literal::Boolean(true),
            _ if self.eat("FALSE") => Literal::Boolean(false),
            _ if self.sees_interval() => {
                let (literal, name) = self.interval()?;
                return Ok(Some(Expression::call(
                    "interval literal",
                    vec![literal.into(), Literal::String(name).into()],
                )));
            }
            (TokenKind::Word, TokenKind::Text) if self.eat("X") => self.binary()?,
            (TokenKind::Word, TokenKind::Text)
                if first.is_any(&["DATE", "TIME", "TIMESTAMP", "TIMESTAMP_LTZ", "TIMESTAMP_NTZ"]) =>
            {
                return Ok(Some(Expression::TypedLiteral { data_type: self.data_type()?, text: self.string()? }));
            }
            _ => return Ok(None),
        };
        Ok(Some(literal.into()))
    }

    /// Parses adjacent strings as one.
    pub(crate) fn string(&mut self) -> Result<String> {
        if self.peek(0).kind != TokenKind::Text {
            return Err(self.expected("a string in quotes"));
        }
        let mut text = String::new();
        while self.peek(0).kind == TokenKind::Text {
            text += &unquote(self.advance().text);
        }
        Ok(text)
    }

    /// Parses an expression that must give text without any row: strings, parameters and `||`.
    pub(crate) fn constant_text(&mut self) -> Result<String> {
        text_of(&self.expression()?).ok_or_else(|| unsupported("other text than strings and parameters here", ""))
    }

    fn number(&mut self, sign: &str) -> Result<Literal> {
        let written = format!("{sign}{}", self.peek(0).text).to_uppercase();
        let (number, suffix) = written.split_at(written.trim_end_matches(char::is_alphabetic).len());
        let is_whole = !number.contains(['.', 'E']);
        let double = || number.parse().ok().filter(|value: &f64| value.is_finite()).map(Literal::Double);
        let (literal, type_name) = match suffix {
            "Y" | "S" | "L" if !is_whole => return Err(self.expected("a whole number")),
            "Y" => (number.parse().ok().map(Literal::Byte), "tinyint"),
            "S" => (number.parse().ok().map(Literal::Short), "smallint"),
            "L" => (number.parse().ok().map(Literal::Long), "bigint"),
            "F" => (number.parse().ok().filter(|value: &f32| value.is_finite()).map(Literal::Float), "float"),
            "D" => (double(), "double"),
            "" if number.contains('E') => (double(), "double"),
            "" if is_whole => {
                let integer = number.parse().map(Literal::Integer).or_else(|_| number.parse().map(Literal::Long));
                (integer.ok().or_else(|| Literal::decimal(number)), "decimal")
            }
            _ => (Literal::decimal(number), "decimal"),
        };
        let literal = literal.ok_or_else(|| {
            let class = match type_name {
                "decimal" => "DECIMAL_PRECISION_EXCEEDS_MAX_PRECISION",
                _ => "INVALID_NUMERIC_LITERAL_RANGE",
            };
            self.error(class, &format!("Numeric literal {number:.60} is outside the valid range for {type_name}."))
        })?;
        self.advance();
        Ok(literal)
    }

    fn binary(&mut self) -> Result<Literal> {
        let text = self.string()?;
        let digits: Option<Vec<u8>> = text.chars().map(|digit| Some(digit.to_digit(16)? as u8)).collect();
        let what = || format!("The value of the typed literal \"X\" is invalid: '{text:.60}'.");
        let digits = digits.ok_or_else(|| self.error("INVALID_TYPED_LITERAL", &what()))?;
        let bytes = digits.rchunks(2).rev().map(|pair| pair.iter().fold(0, |byte, digit| byte << 4 | digit));
        Ok(Literal::Binary(bytes.collect()))
    }
}

/// Returns the value of whole numbers and of arithmetic on them.
pub(crate) fn integer_of(expression: &Expression) -> Option<i64> {
    with_stack(|| match expression {
        Expression::Literal(Literal::Byte(value)) => Some((*value).into()),
        Expression::Literal(Literal::Short(value)) => Some((*value).into()),
        Expression::Literal(Literal::Integer(value)) => Some((*value).into()),
        Expression::Literal(Literal::Long(value)) => Some(*value),
        Expression::Cast { child, data_type: SparkType::Integer, .. } => {
            integer_of(child).filter(|value| i32::try_from(*value).is_ok())
        }
        Expression::Function { name, arguments, .. } => match (name.as_str(), arguments.as_slice()) {
            ("+", [left, right]) => integer_of(left)?.checked_add(integer_of(right)?),
            ("-", [left, right]) => integer_of(left)?.checked_sub(integer_of(right)?),
            ("*", [left, right]) => integer_of(left)?.checked_mul(integer_of(right)?),
            _ => None,
        },
        _ => None,
    })
}

pub(crate) fn text_of(expression: &Expression) -> Option<String> {
    with_stack(|| match expression {
        Expression::Literal(Literal::String(text)) => Some(text.clone()),
        Expression::Function { name, arguments, .. } if name == "concat" => arguments.iter().map(text_of).collect(),
        _ => None,
    })
}

/// Returns the text that a string token stands for.
fn unquote(token: &str) -> String {
    if token.starts_with(['r', 'R']) {
        return token[2..token.len() - 1].into();
    }
    let (quote, mut rest) = (&token[..1], &token[1..token.len() - 1]);
    // In UTF-16, since two escapes may make one character.
    let mut units = Vec::with_capacity(rest.len());
    while let Some(first) = rest.chars().next() {
        let (code, length) = match first {
            '\\' => escape(&rest[1..]),
            _ if rest.starts_with(quote) => (first.into(), 1),
            _ => (first.into(), 0),
        };
        match char::from_u32(code) {
            Some(letter) => units.extend_from_slice(letter.encode_utf16(&mut [0; 2])),
            None => units.push(code as u16),
        }
        rest = rest.get(first.len_utf8() + length..).unwrap_or_default();
    }
    char::decode_utf16(units).map(|letter| letter.unwrap_or('?')).collect()
}

/// Returns the code point of the escape behind a backslash, and its length.
fn escape(text: &str) -> (u32, usize) {
    let number = |start: usize, end: usize, radix: u32| {
        let digits = text.get(start..end).filter(|digits| !digits.starts_with('+'))?;
        u32::from_str_radix(digits, radix).ok().filter(|code| *code <= char::MAX.into()).map(|code| (code, end))
    };
    let first = text.chars().next().unwrap_or('\\');
    let numbered = match first {
        'u' => number(1, 5, 16),
        'U' => number(1, 9, 16),
        '0' | '1' => number(0, 3, 8),
        // The backslash stays, for `LIKE`.
        '%' | '_' => Some(('\\'.into(), 0)),
        _ => None,
    };
    let letter = match first {
        '0' => '\0',
        'b' => '\u{8}',

        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'Z' => '\u{1a}',
        other => other,
    };
    numbered.unwrap_or((letter.into(), first.len_utf8()))
}
