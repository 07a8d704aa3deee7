use std::fs::File;
use std::io::{IsTerminal, Read};
use std::path::Path;

use shoal_cli::failure::Failure;

/// The longest script, in bytes. The gateway has its own limit for one statement.
const SCRIPT_BYTES_MAX: u64 = 16 << 20;

/// Reads the script from the argument, a file (`-` is stdin) or stdin. Also returns whether stdin
/// was consumed.
pub(crate) fn text(given: Option<String>, file: Option<&Path>) -> Result<(String, bool), Failure> {
    let (text, is_stdin) = match (given, file) {
        (Some(text), _) => (text, false),
        (None, Some(path)) if path.as_os_str() != "-" => {
            let file = File::open(path).map_err(|error| Failure::file("read", path, &error))?;
            (read(file).map_err(|error| Failure::file("read", path, &error))?, false)
        }
        (None, None) if std::io::stdin().is_terminal() => {
            return Err(Failure::usage("there is no query", "shoal sql \"SELECT 1\", or -f FILE"));
        }
        _ => {
            let text = read(std::io::stdin().lock())
                .map_err(|error| Failure::request(format!("cannot read the query from stdin: {error}"), ""))?;
            (text, true)
        }
    };
    if text.trim().is_empty() {
        return Err(Failure::usage("the query is empty", "shoal sql \"SELECT 1\""));
    }
    Ok((text, is_stdin))
}

fn read(from: impl Read) -> std::io::Result<String> {
    let mut text = String::new();
    from.take(SCRIPT_BYTES_MAX + 1).read_to_string(&mut text)?;
    if text.len() as u64 > SCRIPT_BYTES_MAX {
        return Err(std::io::Error::other(format!("it is longer than {SCRIPT_BYTES_MAX} bytes")));
    }
    // Strip the byte-order mark that Windows editors write.
    Ok(text.strip_prefix('\u{feff}').map(str::to_owned).unwrap_or(text))
}

/// Corrects the advice to repeat a statement under its own request id. A whole script that is repeated under that id
/// would make its earlier writes again.
pub(super) fn with_advice_for_script(failure: Failure, has_request_id: bool) -> Failure {
    let Failure::Message { hint, .. } = &failure else { return failure };
    let Some((before, _)) = hint.split_once("repeat ").filter(|(_, advice)| advice.contains("--request-id ")) else {
        return failure;
    };
    let hint = match has_request_id {
        true => format!("{before}run the same command again, and each of its writes is made once"),
        false => format!("{hint}; leave out the statements before it, which are done"),
    };
    failure.hinting(hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_never_to_be_repeated_whole_under_the_id_of_one_statement() {
        let failure = |hint: &str| Failure::mesh("lost", hint);
        let advice = "it may go on; repeat it with --request-id 7";
        assert_eq!(
            with_advice_for_script(failure(advice), true),
            failure("it may go on; run the same command again, and each of its writes is made once")
        );
        assert_eq!(
            with_advice_for_script(failure(advice), false),
            failure(&format!("{advice}; leave out the statements before it, which are done"))
        );
        assert_eq!(with_advice_for_script(failure("repeat it later"), true), failure("repeat it later"));
    }

    #[test]
    fn a_query_comes_from_the_line_or_a_file_and_is_never_empty() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "\u{feff}\n select 1 \n").unwrap();
        assert_eq!(text(None, Some(file.path())).unwrap(), ("\n select 1 \n".into(), false));
        assert_eq!(text(Some("select 2".into()), None).unwrap().0, "select 2");
        assert!(text(Some("  ".into()), None).is_err());
        assert!(text(None, Some(Path::new("/no/such/file"))).is_err());
        std::fs::write(file.path(), "-".repeat((16 << 20) + 1)).unwrap();
        assert!(text(None, Some(file.path())).is_err());
    }
}
