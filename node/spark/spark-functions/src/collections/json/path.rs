//! The paths of `get_json_object`: `$`, and then any of `.name`, `['name']`, `[1]` and `[*]`.

use shoal_spark_plan::with_stack;

use super::Json;

#[derive(Debug, PartialEq)]
pub(super) enum PathStep<'a> {
    Name(&'a str),
    Index(usize),
    All,
}

/// How the values that a path finds are written.
#[derive(Clone, Copy, PartialEq)]
enum Style {
    /// A string has no quotes, and a wildcard with one match has no brackets.
    Bare,
    Quoted,
    /// The elements of arrays stand side by side.
    Flat,
}

/// Returns `None` for a path that can find nothing. Blanks may stand before a name or a number, and at the end.
pub(super) fn parse_path(path: &str) -> Option<Vec<PathStep<'_>>> {
    let (mut rest, mut steps) = (path.strip_prefix('$')?, Vec::new());
    while !rest.trim_ascii_start().is_empty() {
        let step;
        (step, rest) = if let Some(quoted) = rest.trim_ascii_start().strip_prefix("['") {
            quoted
                .trim_ascii_start()
                .split_once("']")
                .filter(|(name, _)| !name.contains(['\'', '?']))
                .map(|(name, rest)| (PathStep::Name(name), rest))?
        } else if let Some(subscript) = rest.strip_prefix('[') {
            let (index, rest) = subscript.split_once(']').filter(|(index, _)| !index.contains('+'))?;
            (if index == "*" { PathStep::All } else { PathStep::Index(index.trim_ascii_start().parse().ok()?) }, rest)
        } else {
            let named = rest.strip_prefix('.')?.trim_ascii_start();
            let (name, rest) = named.split_at(named.find(['.', '[']).unwrap_or(named.len()));
            (PathStep::Name(name), rest)
        };
        if matches!(step, PathStep::Name("" | "*")) {
            return None;
        }
        steps.push(step);
    }
    Some(steps)
}

/// Returns the text of what a path finds.
pub(super) fn follow(value: &Json<'_>, path: &[PathStep<'_>]) -> Option<String> {
    let mut found = Vec::new();
    find(value, path, Style::Bare, &mut found).then(|| found.join(" "))
}

/// Adds the texts of what a path finds, and returns whether there is any.
fn find(value: &Json<'_>, path: &[PathStep<'_>], style: Style, found: &mut Vec<String>) -> bool {
    let each = |items: &[Json<'_>], path, style| {
        let mut texts = Vec::new();
        (items.iter().filter(|item| find(item, path, style, &mut texts)).count(), texts)
    };
    let bracketed = |(matches, texts): (usize, Vec<String>)| (matches, vec![format!("[{}]", texts.join(","))]);
    let (matches, texts) = with_stack(|| match (value, path) {
        (Json::Text(text), []) if style == Style::Bare => (1, vec![text.to_string()]),
        (Json::Array(items), []) if style == Style::Flat => each(items, path, style),
        (_, []) => (1, vec![value.compact()]),
        (Json::Object(entries), [PathStep::Name(name), rest @ ..]) => {
            let mut named = entries.iter().filter(|(key, value)| key == name && *value != Json::Null);
            (usize::from(named.any(|(_, value)| find(value, rest, style, found))), Vec::new())
        }
        (Json::Array(items), [PathStep::All, PathStep::All, rest @ ..]) => bracketed(each(items, rest, Style::Flat)),
        (Json::Array(items), [PathStep::All, rest @ ..]) if style == Style::Quoted => {
            bracketed(each(items, rest, style))
        }
        (Json::Array(items), [PathStep::All, rest @ ..]) => {
            match each(items, rest, if style == Style::Bare { Style::Quoted } else { style }) {
                (0, _) => (0, Vec::new()),
                (1, texts) => (1, vec![texts.join(",")]),
                several => bracketed(several),
            }
        }
        (Json::Array(items), [PathStep::Index(index), rest @ ..]) if let Some(item) = items.get(*index) => each(
            std::slice::from_ref(item),
            rest,
            if rest.first() == Some(&PathStep::All) { Style::Quoted } else { style },
        ),
        _ => (0, Vec::new()),
    });
    found.extend(texts);
    matches > 0
}
