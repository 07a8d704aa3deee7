//! Judges each command of a shell pipeline by its own exit status.
//!
//! A shell reports only the last status, and `pipefail` also blames a writer whose reader has stopped, or a `grep`
//! that finds nothing. So each stage reports its status when it ends, and a function reads those in their order:
//!
//! ```text
//! crash | sort   ─▶   { { STAGE(0, crash) | STAGE(1, sort); } 7>&1 >&8 | shoal_status; } 8>&1
//! ```

mod finder;

pub(super) use self::finder::{Pipeline, PipelineFinder};
use super::shell::CommandOutline;

/// A stage's pipes stay open until it has reported. If its reader has reported first, that has stopped reading.
const FUNCTIONS: &str = concat!(
    r#"shoal_report() { set -- "$?" "$@"; [ "$1" != "$3" ] || set -- 0 "$2"; echo "$2 $1" >&7; }; "#,
    r#"shoal_status() { ended=" " failure=0; while IFS=" " read -r stage code; do ended="$ended$stage "; "#,
    r#"case $failure$ended in 0*" $((stage + 1)) "*) ;; 0*) failure=$code ;; esac; done; return "$failure"; }; "#,
    r#"shoal_searched() { set -- "$?"; [ "$1" = 1 ] || return "$1"; }; "#,
);

/// These exit with 1 if they find nothing.
const SEARCHES: [&str; 5] = ["grep", "egrep", "fgrep", "zgrep", "rg"];

/// Returns a script in which a pipeline has the status of its first command that fails.
///
/// A search that finds nothing has not failed, unless the script may test that. Neither has a `diff` before a pipe.
pub(super) fn judge_each_command(script: &str) -> String {
    let outline = CommandOutline::of(script);
    let mut insertions = Vec::new();
    for pipeline in outline.pipelines.iter().filter(|_| !outline.is_too_deep) {
        wrap(pipeline, &mut insertions);
    }
    if insertions.is_empty() {
        return script.to_owned();
    }
    insertions.sort_by_key(|(at, _)| *at);
    let (mut judged, mut copied) = (FUNCTIONS.to_owned(), 0);
    for (at, text) in &insertions {
        judged.extend([&script[copied..*at], text.as_str()]);
        copied = *at;
    }
    judged + &script[copied..]
}

fn wrap(pipeline: &Pipeline, insertions: &mut Vec<(usize, String)>) {
    let Some((last, earlier)) = pipeline.stages.split_last() else { return };
    let may_find_nothing = pipeline.decides_script && SEARCHES.contains(&last.name.as_str());
    if earlier.is_empty() {
        insertions.extend(may_find_nothing.then(|| (last.range.end, " || shoal_searched".to_owned())));
        return;
    }
    insertions.push((earlier[0].range.start, "{ { ".into()));
    for (number, stage) in pipeline.stages.iter().enumerate() {
        let accepts_one = match number < earlier.len() {
            true => SEARCHES.contains(&stage.name.as_str()) || stage.name == "diff",
            false => may_find_nothing,
        };
        let accepted = u8::from(accepts_one);
        insertions.push((stage.range.start, format!("( trap 'shoal_report {number} {accepted}' EXIT; ( ")));
        insertions.push((stage.range.end, " ) 7>&- 8>&- )".into()));
    }
    insertions.push((last.range.end, "; } 7>&1 >&8 | shoal_status; } 8>&1".into()));
}

#[cfg(test)]
mod tests;
