//! Turns a panic of a user's code into a message with its source line.
//!
//! Only the panic hook learns the line. The hook of this module notes it for the thread, and calls the hook before it.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::Once;

use shoal_types::Error;

/// The message of a failure is cut after so many characters.
const FAILURE_CHARS_MAX: usize = 4_000;

thread_local! {
    /// The message and the location of this thread's last panic.
    static LAST_PANIC: Cell<Option<(String, String)>> = const { Cell::new(None) };
}

/// Why a user's code did not return.
pub(crate) enum Unwind {
    Panic(String),
    /// A function of this crate that returns no `Result` has failed, such as the fetch of a broadcast value.
    Mesh(Error),
}

/// Installs the hook, once for the process.
pub fn install_panic_hook() {
    static INSTALLED: Once = Once::new();
    // A thread that unwinds may not change the hook.
    if INSTALLED.is_completed() || std::thread::panicking() {
        return;
    }
    INSTALLED.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            note_panic(info);
            previous(info);
        }));
    });
}

/// Notes where a panic has happened. A later hook that does not call the one before it calls this.
pub fn note_panic(info: &PanicHookInfo<'_>) {
    let noted = info.location().map(|location| (message_of(info.payload()), location.to_string()));
    // A thread that is ending has lost its locals, and runs no task.
    let _ = LAST_PANIC.try_with(|last| last.set(noted));
}

/// Calls a user's code. A panic becomes its message and its location.
pub(crate) fn catch_panic<T>(call: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(call).map_err(|cause| match cause {
        Unwind::Panic(message) => message,
        Unwind::Mesh(error) => error.to_string(),
    })
}

pub(crate) fn catch_unwind<T>(call: impl FnOnce() -> T) -> Result<T, Unwind> {
    install_panic_hook();
    panic::catch_unwind(AssertUnwindSafe(call)).map_err(|payload| {
        let message = match payload.downcast::<Error>() {
            Ok(error) => return Unwind::Mesh(*error),
            Err(payload) => message_of(&*payload),
        };
        Unwind::Panic(match LAST_PANIC.take() {
            // `resume_unwind` calls no hook, so the note may be of an earlier panic that the user has caught.
            Some((noted, location)) if noted == message => format!("{message}, at {location}"),
            Some(_) | None => message,
        })
    })
}

pub(crate) fn shorten(message: &str) -> String {
    message.chars().take(FAILURE_CHARS_MAX).collect()
}

fn message_of(payload: &dyn std::any::Any) -> String {
    let message = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
    shorten(message.unwrap_or("a panic without a message"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_keeps_its_line() {
        let line = line!() + 1;
        let message = catch_panic(|| panic!("{}", "x".repeat(FAILURE_CHARS_MAX + 1))).unwrap_err();
        assert!(message[FAILURE_CHARS_MAX..].starts_with(&format!(", at {}:{line}:", file!())), "{message}");
    }

    #[test]
    fn a_resumed_panic_does_not_get_the_line_of_an_earlier_one() {
        let message = catch_panic(|| {
            assert!(panic::catch_unwind(|| panic!("handled")).is_err());
            panic::resume_unwind(Box::new("from another thread"))
        });
        assert_eq!(message.unwrap_err(), "from another thread");
    }
}
