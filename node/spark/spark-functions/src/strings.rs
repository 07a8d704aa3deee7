//! The functions of text and of binary values. Positions count characters, or bytes, from 1.

mod calls;
mod digests;
mod digits;
mod encodings;
mod encryption;
mod format_number;
mod joining;
mod letters;
mod like;
mod number_template;
mod positions;
mod printf;
mod regex;
mod search;
mod slices;
mod urls;
mod words;
mod xpath;

pub(crate) use self::regex::{RegexMatcher, split};

use crate::function::FunctionFamily;

pub(crate) const FAMILIES: &[FunctionFamily] = &[
    digests::FAMILY,
    encodings::FAMILY,
    encryption::FAMILY,
    format_number::FAMILY,
    joining::FAMILY,
    letters::FAMILY,
    like::FAMILY,
    number_template::FAMILY,
    printf::FAMILY,
    regex::FAMILY,
    search::FAMILY,
    slices::FAMILY,
    urls::FAMILY,
    words::FAMILY,
    xpath::FAMILY,
];
