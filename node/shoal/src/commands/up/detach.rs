//! `shoal up --detach`: starts the peer in a background process, and returns once it is ready.

use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use shoal_cli::failure::Failure;
use shoal_cli::home::{Home, PeerFile};
use shoal_cli::interrupt::{interruptible, say};
use shoal_cli::stdout;
use shoal_gateway::Client;
use shoal_gateway::view::StatusView;

use super::given_invite::without_invite;
use super::greeting::describe_peer;
use super::{KeptOptions, UpArgs, founding};

/// The interval between checks of the peer.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long this command waits for the peer to join a mesh. An existing mesh is found within seconds.
const MESH_TIME_MAX: Duration = Duration::from_secs(20);

/// A log larger than this is rotated to `log.old` at the start.
const LOG_BYTES_MAX: u64 = 16 << 20;

/// The most log output that is read after a failed start.
const START_LOG_BYTES_MAX: u64 = 16 << 10;

/// Starts the peer, and waits until it can be used.
pub(super) async fn run(args: &UpArgs, options: &KeptOptions) -> Result<(), Failure> {
    // Read the invite here: the background process has no terminal.
    let invite = args.read_invite()?;
    let home = Home::locate(args.dir.as_deref())?;
    home.create()?;
    let dir = home.dir_option();
    if let Some(PeerFile { name, pid, .. }) = home.running_peer() {
        return Err(Failure::request(
            format!("a peer runs here already: {name}, process {pid}"),
            format!("stop it with: shoal down{dir}; or run another beside it: shoal up -d --dir DIR"),
        ));
    }
    options.announce();
    let log = home.log_file();
    let (mut file, begins) = open_log(&log)?;
    let invite = invite.map(|invite| invite.to_text().map_err(|error| Failure::request(error, ""))).transpose()?;
    let mut child = spawn(args, invite, &file)?;

    let starting = async {
        loop {
            if let Some(status) = poll_exit(&mut child)? {
                return Err(start_failure(&mut file, begins, &log, status));
            }
            if let Some(peer) = home.read_peer_file().filter(|peer| peer.pid == child.id()) {
                return Ok(peer);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let goes_on = async || say(format!("the peer goes on in the background; stop it with: shoal down{dir}"));
    let peer = interruptible(starting, goes_on).await?;
    let client = Client::new(&peer.gateway)?.pinned();
    let joined = interruptible(await_membership(&client), goes_on).await?;

    eprint!("{}  log      {}\nstop it with: shoal down{dir}\n", describe_peer(&peer, &home), log.display());
    let status = joined.map_err(|why| {
        Failure::mesh(
            format!("the peer runs, and is in no mesh yet: {why}"),
            format!("it goes on looking; see: shoal status{dir}; stop it with: shoal down{dir}"),
        )
    })?;
    let is_alone = status.layout.is_some_and(|layout| layout.members.iter().all(|member| member.id == peer.id));
    if peer.started_without_mesh && is_alone {
        say(founding::notice(&home));
    }
    match home.invite(&peer)? {
        Some(invite) => {
            eprintln!(
                "another machine joins with: shoal up -d --invite, and this line, which holds the mesh's secret:"
            );
            stdout::line(invite)
        }
        None => Ok(()),
    }
}

/// Opens the peer's log. Also returns the offset at which this start's output begins.
fn open_log(path: &Path) -> Result<(File, u64), Failure> {
    let fail = |error: std::io::Error| Failure::file("write the log", path, &error);
    if path.metadata().is_ok_and(|log| log.len() > LOG_BYTES_MAX) {
        std::fs::rename(path, path.with_extension("old")).map_err(fail)?;
    }
    let file = OpenOptions::new().create(true).read(true).append(true).mode(0o600).open(path).map_err(fail)?;
    let begins = file.metadata().map_err(fail)?.len();
    Ok((file, begins))
}

/// Spawns the same command in the background, with its output in the log.
fn spawn(args: &UpArgs, invite: Option<String>, log: &File) -> Result<Child, Failure> {
    let fail = |error: std::io::Error| Failure::request(format!("cannot start the peer's process: {error}"), "");
    let given = std::env::args_os().skip(1).collect();
    let mut command = Command::new(std::env::current_exe().map_err(fail)?);
    command.args(background_arguments(given, args.invite.as_deref())).arg("--detached");
    if let Some(invite) = invite {
        args.pass_invite(&mut command, &invite);
    }
    let log = || log.try_clone().map_err(fail);
    command.stdin(Stdio::null()).stdout(log()?).stderr(log()?).spawn().map_err(fail)
}

/// The arguments for the process in the background.
fn background_arguments(given: Vec<OsString>, invite: Option<&str>) -> Vec<OsString> {
    let given = match invite {
        Some(invite) => without_invite(given, invite),
        None => given,
    };
    given.into_iter().filter(|argument| argument != "-d" && argument != "--detach").collect()
}

fn poll_exit(child: &mut Child) -> Result<Option<ExitStatus>, Failure> {
    child.try_wait().map_err(|error| Failure::request(format!("cannot look after the peer: {error}"), ""))
}

/// Prints the error of a peer that failed to start, and takes over its exit code.
fn start_failure(log: &mut File, begins: u64, path: &Path, status: ExitStatus) -> Failure {
    let mut logged = Vec::new();
    let read = log.seek(SeekFrom::Start(begins)).and_then(|_| log.take(START_LOG_BYTES_MAX).read_to_end(&mut logged));
    let logged = String::from_utf8_lossy(&logged);
    let code = status.code().and_then(|code| u8::try_from(code).ok()).filter(|code| *code != 0);
    // The message itself may quote a cause that begins with "I/O error: ".
    let starts_line = |at: &usize| *at == 0 || logged[..*at].ends_with('\n');
    match (read, logged.rmatch_indices("error: ").map(|(at, _)| at).find(starts_line), code) {
        (Ok(_), Some(at), Some(code)) => {
            eprintln!("{}", logged[at..].trim_end());
            Failure::Silent(code)
        }
        _ => Failure::request(format!("the peer ended while it started ({status})"), format!("see {}", path.display())),
    }
}

/// Waits until the peer is a member of a mesh. After [`MESH_TIME_MAX`], returns the reason why it is not.
async fn await_membership(client: &Client) -> Result<Result<StatusView, String>, Failure> {
    let deadline = tokio::time::Instant::now() + MESH_TIME_MAX;
    loop {
        let status = client.status().await?;
        if is_member(&status) {
            return Ok(Ok(status));
        }
        if tokio::time::Instant::now() >= deadline {
            return Ok(Err(match &status.notices[..] {
                [] => "nobody has taken it in".into(),
                notices => notices.join("; "),
            }));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn is_member(status: &StatusView) -> bool {
    status.layout.is_some() && status.this().is_some_and(|this| this.in_layout || this.guest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_in_the_background_is_told_the_same_but_for_that_and_the_invite() {
        let check = |given: &[&str], invite: Option<&str>, expected: &[&str]| {
            let told = background_arguments(given.iter().map(OsString::from).collect(), invite);
            assert_eq!(told, expected, "{given:?}");
        };
        check(&["up", "-d", "--name", "a"], None, &["up", "--name", "a"]);
        check(&["up", "--invite", "--detach", "--dir", "x"], Some("-"), &["up", "--dir", "x"]);
        check(&["up", "-d", "--invite", "file", "--dir", "x"], Some("file"), &["up", "--dir", "x"]);
        check(&["up", "--invite=file", "-d"], Some("file"), &["up"]);
    }

    #[test]
    fn a_long_log_is_begun_anew_and_kept_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        std::fs::write(&path, "short\n").unwrap();
        assert_eq!(open_log(&path).unwrap().1, 6);
        File::options().write(true).open(&path).unwrap().set_len(LOG_BYTES_MAX + 1).unwrap();
        assert_eq!(open_log(&path).unwrap().1, 0);
        assert_eq!(path.with_extension("old").metadata().unwrap().len(), LOG_BYTES_MAX + 1);
    }
}
