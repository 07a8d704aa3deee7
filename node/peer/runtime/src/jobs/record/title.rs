//! Keeps the secrets of signed URLs out of the titles of jobs.

use shoal_types::shown_url;

/// A query or a command as everybody may see it: its URLs have no password and no query string.
pub(crate) fn without_url_secrets(text: &str) -> String {
    let ends_url = |c: char| c.is_whitespace() || "'\"`".contains(c);
    let mut shown = String::with_capacity(text.len());
    for piece in text.split_inclusive(ends_url) {
        let word = piece.trim_end_matches(ends_url);
        let scheme =
            word.split_once("://").map(|(before, _)| before.trim_end_matches(|c: char| c.is_ascii_alphanumeric()));
        match scheme.map(|before| word.split_at(before.len())) {
            Some((before, url)) => {
                shown.extend([before, shown_url(&without_database_login(url)).as_str(), &piece[word.len()..]])
            }
            None => shown += piece,
        }
    }
    shown
}

/// The URL of a database keeps its query string, which names the table.
fn without_database_login(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://").filter(|it| it.0.to_lowercase().starts_with("postgres")) else {
        return url.to_owned();
    };
    let rest = &rest[..rest.to_ascii_lowercase().find("password=").unwrap_or(rest.len())];
    format!("{scheme}://{}", rest.rsplit('@').next().unwrap_or(rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_title_loses_the_secrets_of_its_urls_and_nothing_else() {
        let title =
            "FROM 'https://a.test/é.csv?sig=hush' a,\n\"s3://me:hush@b/c?.csv\" WHERE x = ? -- u=http://a.test/?hush";
        let shown = "FROM 'https://a.test/é.csv' a,\n\"s3://b/c?.csv\" WHERE x = ? -- u=http://a.test/";
        assert_eq!(without_url_secrets(title), shown);
    }
}
