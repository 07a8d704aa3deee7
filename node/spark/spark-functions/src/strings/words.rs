//! Functions of words and codes: `levenshtein`, `soundex`, `sentences` and `luhn_check`.

use std::sync::Arc;

use arrow::array::{ArrayRef, ListBuilder, StringViewBuilder};
use arrow::datatypes::Int64Type;
use datafusion::common::Result;
use shoal_arrow::cancellation::check_cancelled;
use shoal_spark_plan::SparkType::{Boolean, Integer};
use shoal_spark_plan::{Literal, SparkType};

use super::calls::{TEXT, apply};
use super::letters::rewrite;
use crate::function::FunctionFamily;
use crate::{Kernel, KernelArguments, SparkFunction, refusal};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["levenshtein"], |call| match call.arguments.len() {
            3.. => apply(call, &LEVENSHTEIN, [TEXT, TEXT, Integer], Integer),
            _ => apply(call, &LEVENSHTEIN, [TEXT; 2], Integer),
        }),
        SparkFunction::scalar(&["soundex"], |call| apply(call, &SOUNDEX, [TEXT], TEXT)),
        SparkFunction::scalar(&["luhn_check"], |call| apply(call, &LUHN, [TEXT], Boolean)),
        SparkFunction::scalar(&["sentences"], |call| {
            (1..=2).try_for_each(|index| call.default(index, Literal::String(String::new())))?;
            // Java has rules of its own only for Thai, whose letters are refused.
            let [text, _language, _country] = call.arguments_as([TEXT; 3])?;
            let array = |element| SparkType::Array { element: Box::new(element), contains_null: false };
            Ok(SENTENCES.call(vec![text], &array(array(TEXT))))
        }),
    ],
    kernels: &[LEVENSHTEIN, SOUNDEX, LUHN, SENTENCES],
};

const LEVENSHTEIN: Kernel = Kernel { name: "spark_levenshtein", run: distances };
const SOUNDEX: Kernel = Kernel { name: "spark_soundex", run: |arguments| rewrite(arguments, soundex) };
const LUHN: Kernel = Kernel {
    name: "spark_luhn_check",
    run: |arguments| {
        let texts = arguments.text(0)?;
        arguments.boolean_by_row(|row| {
            let digits = texts.value(row).chars().rev().zip([1, 2].into_iter().cycle());
            let products = digits.map(|(digit, factor)| Some(u64::from(digit.to_digit(10)?) * factor));
            let sum: Option<u64> = products.map(|product| Some(product? / 10 + product? % 10)).sum();
            Ok(!texts.value(row).is_empty() && sum.is_some_and(|sum| sum.is_multiple_of(10)))
        })
    },
};
const SENTENCES: Kernel = Kernel { name: "spark_sentences", run: sentences };

/// An edit distance takes the product of the lengths in steps. One may take so many.
const STEPS_MAX: usize = 1 << 30;

/// A distance above the threshold is -1.
fn distances(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (left, right) = (arguments.text(0)?, arguments.text(1)?);
    let thresholds = (arguments.values.len() > 2).then(|| arguments.counts(2)).transpose()?;
    arguments.number_by_row::<Int64Type>(|row| {
        if left.value(row).len().saturating_mul(right.value(row).len()) > STEPS_MAX {
            return Err(refusal(
                "levenshtein of texts whose lengths multiply to more than 2^30",
                "compare their starts",
            ));
        }
        let distance = levenshtein(left.value(row), right.value(row))? as i64;
        Ok(Some(if thresholds.as_ref().is_some_and(|most| distance > most.value(row)) { -1 } else { distance }))
    })
}

/// Checks for cancellation at each character of `one`.
fn levenshtein(one: &str, other: &str) -> Result<usize> {
    let other: Vec<char> = other.chars().collect();
    // The distances from the characters of `one` so far to each prefix of `other`.
    let (mut distances, mut last) = (Vec::from_iter(1..=other.len()), other.len());
    for (at, letter) in one.chars().enumerate() {
        check_cancelled()?;
        let mut diagonal = at;
        last = at + 1;
        for (above, theirs) in distances.iter_mut().zip(&other) {
            last = (diagonal + usize::from(letter != *theirs)).min(last.min(*above) + 1);
            diagonal = std::mem::replace(above, last);
        }
    }
    Ok(last)
}

/// A text that does not begin with a letter stays as it is.
fn soundex(text: &str, out: &mut String) {
    /// For A to Z. A vowel, 0, separates equal codes. H and W, 7, do not.
    const CODES: &[u8; 26] = b"01230127022455012623017202";
    let code =
        |byte: u8| if byte.is_ascii_alphabetic() { CODES[usize::from(byte.to_ascii_uppercase() - b'A')] } else { b'0' };
    let Some(first) = text.bytes().next().filter(u8::is_ascii_alphabetic) else { return out.push_str(text) };
    let mut last = code(first);
    let codes = text.bytes().skip(1).map(code).filter(|&code| code != b'7');
    let digits = codes.filter(|&code| std::mem::replace(&mut last, code) != code && code != b'0');
    out.extend([first.to_ascii_uppercase()].into_iter().chain(digits).chain(*b"000").take(4).map(char::from));
}

fn sentences(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let mut results = ListBuilder::new(ListBuilder::new(StringViewBuilder::new()));
    for text in &arguments.text(0)? {
        let mut rest = text.unwrap_or("");
        if rest.contains(|letter: char| {
            letter >= '\u{900}' && letter.is_alphabetic() && !letter.is_lowercase() && !letter.is_uppercase()
        }) {
            return Err(refusal("sentences of Asian scripts", "use split"));
        }
        while !rest.is_empty() {
            let (sentence, after) = rest.split_at(sentence_length(rest));
            results.values().append_value(words(sentence).map(Some));
            rest = after;
        }
        results.append(text.is_some());
    }
    Ok(Arc::new(results.finish()))
}

/// A sentence ends with `!` or `?`, or with a point and spaces before anything but a small letter or a digit.
fn sentence_length(text: &str) -> usize {
    let mut from = 0;
    while let Some(at) = text[from..].find(['.', '!', '?']).map(|at| from + at) {
        let closed = text[at..].trim_start_matches(['.', '!', '?', ')', ']', '}', '"', '\'', '”', '’']);
        let rest = closed.trim_start();
        from = text.len() - rest.len();
        let goes_on = rest.len() == closed.len() || rest.starts_with(|c: char| c.is_lowercase() || c.is_numeric());
        if text[at..from].contains(['!', '?']) || !goes_on {
            return from;
        }
    }
    text.len()
}

/// Some marks join letters, as in `it's`, and others digits, as in `1,000`. Amounts such as `$5` are no words.
fn words(sentence: &str) -> impl Iterator<Item = &str> {
    let mut rest = sentence;
    let tokens = std::iter::from_fn(move || {
        let mut letters = rest.char_indices().peekable();
        let mut last = letters.next()?.1;
        let mut end = rest.len();
        while let Some((at, letter)) = letters.next() {
            let next = letters.peek().map_or(' ', |(_, next)| *next);
            let joins = match letter {
                _ if letter.is_alphanumeric() && at > last.len_utf8() => !"%&".contains(last),
                _ if letter.is_alphanumeric() => {
                    last.is_alphanumeric() || (letter.is_numeric() && "$€£#.".contains(last))
                }
                '%' | '&' => last.is_numeric(),
                _ if last.is_numeric() => next.is_numeric() && "\"',.".contains(letter),
                _ => last.is_alphabetic() && next.is_alphabetic() && "\"'.-_–—".contains(letter),
            };
            if !joins {
                end = at;
                break;
            }
            last = letter;
        }
        let token;
        (token, rest) = rest.split_at(end);
        Some(token)
    });
    tokens.filter(|token| token.starts_with(char::is_alphanumeric))
}
