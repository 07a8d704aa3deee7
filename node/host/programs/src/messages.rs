//! Error messages about programs, and which exit codes count as success.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use shoal_ports::Program;
use shoal_types::{Error, ErrorCode};

/// Characters of a command, and of what it reads, that messages repeat.
const COMMAND_CHARS_MAX: usize = 200;

/// `map 'python3 mapper.py' on logs/a.txt`.
pub(crate) fn describe(program: &Program) -> String {
    let command: String = program.command.chars().take(COMMAND_CHARS_MAX).collect();
    let reads: String = program.reads.chars().take(COMMAND_CHARS_MAX).collect();
    let on = if reads.is_empty() { String::new() } else { format!(" on {reads}") };
    format!("{} '{command}'{on}", program.role)
}

/// The error of a failed program, with the end of its standard error.
pub(crate) fn failed(program: &Program, status: ExitStatus, stderr: &str) -> Error {
    let how = match (status.code(), status.signal()) {
        (Some(code), _) => format!("ended with exit code {code}"),
        (None, Some(signal)) => format!("was ended by signal {signal}"),
        (None, None) => "ended in an unknown way".into(),
    };
    let last_words = match stderr.trim_end() {
        "" => ", and wrote nothing to stderr".to_owned(),
        stderr => format!(":\n{stderr}"),
    };
    let hint = match (status.code(), status.signal()) {
        (Some(127), _) => "what it calls must be installed on the peers that run programs, or go along: --file FILE",
        (Some(126), _) => "what it calls must be executable: chmod +x FILE, or name its interpreter",
        (_, Some(9)) => "the machine may have run out of memory",
        _ if lacks_files(stderr) => "what the command does not name goes along by --file FILE, also a whole folder",
        _ => "",
    };
    let code = if status.code() == Some(127) { ErrorCode::CommandNotFound } else { ErrorCode::TaskFailed };
    Error::invalid(format!("{} {how}{last_words}", describe(program)), hint).with_code(code)
}

/// Like [`failed`], for a program that answers requests. If it got SIGKILL or SIGTERM, its task is tried again.
pub(crate) fn failed_to_answer(program: &Program, status: ExitStatus, stderr: &str) -> Error {
    let error = failed(program, status, stderr);
    if matches!(status.signal(), Some(9 | 15)) {
        let hint = "the machine may have run out of memory: run fewer tasks at once, or smaller ones";
        error.with_hint(hint).with_code(ErrorCode::KilledProcess)
    } else {
        error
    }
}

/// How a program failed, without its command and its standard error: `ended with exit code 1`.
pub(crate) fn reason(program: &Program, failure: &Error) -> String {
    let message = failure.to_string();
    let how = message.strip_prefix(&describe(program)).unwrap_or(&message);
    how.lines().next().unwrap_or_default().trim_end_matches(':').trim().to_owned()
}

/// Whether a program complains of files or modules that are not there, in the words of
/// the C library, Python, Node, Ruby, Perl or Java.
fn lacks_files(stderr: &str) -> bool {
    let complaints = [
        "No such file or directory",
        "ModuleNotFoundError",
        "Cannot find module",
        "cannot load such file",
        "Can't locate",
        "ClassNotFoundException",
    ];
    complaints.iter().any(|complaint| stderr.contains(complaint))
}

/// `1.5 GiB`.
pub fn size(bytes: u64) -> String {
    let units = [("GiB", 30), ("MiB", 20), ("KiB", 10)];
    match units.into_iter().find(|(_, shift)| bytes >> shift > 0) {
        Some((unit, shift)) if bytes.trailing_zeros() >= shift => format!("{} {unit}", bytes >> shift),
        Some((unit, shift)) => format!("{:.1} {unit}", bytes as f64 / (1u64 << shift) as f64),
        None => format!("{bytes} bytes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_of_a_failed_program_follows_its_status_and_not_its_output() {
        let program = Program {
            job: shoal_types::JobId::from_bytes([0; 10]),
            command: "python3 x.py".into(),
            files: Vec::new(),
            limits: Default::default(),
            environment: Vec::new(),
            role: "map".into(),
            reads: String::new(),
        };
        let code = |status, stderr| failed_to_answer(&program, ExitStatus::from_raw(status), stderr).code();
        for stderr in ["ValueError: codec not supported", "t has no column x", "sh ended with exit code 127"] {
            assert_eq!(code(1 << 8, stderr), Some(ErrorCode::TaskFailed));
            assert_eq!(code(127 << 8, stderr), Some(ErrorCode::CommandNotFound));
            assert_eq!(code(9, stderr), Some(ErrorCode::KilledProcess));
        }
    }

    #[test]
    fn sizes_are_written_as_people_type_them() {
        assert_eq!([4 << 30, 3 << 29, 1 << 20, 7].map(size), ["4 GiB", "1.5 GiB", "1 MiB", "7 bytes"]);
    }
}
