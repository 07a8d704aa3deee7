//! The line editor. It runs on its own thread, because it blocks on the keyboard.

use std::path::PathBuf;

use rustyline::error::ReadlineError;
use rustyline::history::DefaultHistory;
use rustyline::{CompletionType, Config};
use shoal_cli::failure::Failure;
use shoal_gateway::Client;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};

use super::completion::SqlHelper;

/// The most history entries that are kept.
const HISTORY_MAX: usize = 10_000;

const PROMPT: &str = "shoal> ";
const PROMPT_IN_TRANSACTION: &str = "shoal*> ";

/// The result of one prompt.
pub(super) enum PromptInput {
    /// A command, or statements that end in a semicolon.
    Text(String),
    /// The input was empty, or cancelled by Ctrl-C.
    Nothing,
    End,
}

pub(super) struct Editor {
    asks: mpsc::UnboundedSender<(&'static str, oneshot::Sender<Result<String, ReadlineError>>)>,
}

impl Editor {
    /// Starts the editor. It completes table names from `mesh`, or else from the working directory.
    pub(super) fn start(mesh: Option<Client>) -> Result<Self, Failure> {
        let fail = |error: &dyn std::fmt::Display| Failure::request(format!("there is no prompt here: {error}"), "");
        let config = Config::builder()
            .max_history_size(HISTORY_MAX)
            .and_then(|config| config.history_ignore_dups(true))
            .map_err(|error| fail(&error))?
            .completion_type(CompletionType::List)
            .auto_add_history(true)
            .build();
        let history = history_file();
        let assistant = SqlHelper::new(mesh, Handle::current());
        let (asks, mut asked) = mpsc::unbounded_channel::<(&str, oneshot::Sender<_>)>();
        let (begun, has_begun) = std::sync::mpsc::channel();
        let work = move || {
            let mut editor = match rustyline::Editor::<SqlHelper, DefaultHistory>::with_config(config) {
                Ok(editor) => editor,
                Err(error) => return drop(begun.send(Err(error))),
            };
            editor.set_helper(Some(assistant));
            if let Some(history) = &history {
                // The file does not exist on first use.
                let _ = editor.load_history(history);
            }
            let _ = begun.send(Ok(()));
            while let Some((prompt, answer)) = asked.blocking_recv() {
                let line = editor.readline(prompt);
                if let (Ok(_), Some(history)) = (&line, &history) {
                    // Save at once, so that other sessions see the entry. A failure only loses history.
                    let _ = editor.append_history(history);
                }
                if answer.send(line).is_err() {
                    break;
                }
            }
        };
        std::thread::Builder::new().name("shoal-prompt".into()).spawn(work).map_err(|error| fail(&error))?;
        match has_begun.recv() {
            Ok(Ok(())) => Ok(Self { asks }),
            Ok(Err(error)) => Err(fail(&error)),
            Err(error) => Err(fail(&error)),
        }
    }

    /// Prompts for the next input.
    pub(super) async fn next(&mut self, is_in_transaction: bool) -> Result<PromptInput, Failure> {
        let (answer, typed) = oneshot::channel();
        let gone = || Failure::request("the prompt is gone", "");
        let prompt = if is_in_transaction { PROMPT_IN_TRANSACTION } else { PROMPT };
        self.asks.send((prompt, answer)).map_err(|_| gone())?;
        match typed.await.map_err(|_| gone())? {
            Ok(text) if text.trim().is_empty() => Ok(PromptInput::Nothing),
            Ok(text) => Ok(PromptInput::Text(text)),
            Err(ReadlineError::Interrupted) => Ok(PromptInput::Nothing),
            Err(ReadlineError::Eof) => Ok(PromptInput::End),
            Err(error) => Err(Failure::request(format!("cannot read from the terminal: {error}"), "")),
        }
    }
}

/// Returns `$XDG_STATE_HOME/shoal/history` or `~/.local/state/shoal/history`, and creates its
/// directory. `None` if that fails.
fn history_file() -> Option<PathBuf> {
    let var = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = var("XDG_STATE_HOME").or_else(|| var("HOME").map(|home| home.join(".local/state")))?;
    let dir = state.join("shoal");
    std::fs::create_dir_all(&dir).ok()?;
    Some(dir.join("history"))
}
