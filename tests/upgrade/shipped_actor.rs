//! A program that ships an actor and a function. `.ci/upgrade` builds it with the last release and with this one.
//!
//! It joins the mesh of `SHOAL_INVITE`, runs each argument as a command, and prints one line for each.

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use shoal_mesh::{Actor, ActorContext, Function, Mesh, Tasks};

const WAIT: Function<PathBuf, ()> = Function::new("wait");

/// How long the mesh keeps the record of a job: a hundred years.
const KEEP: Duration = Duration::from_secs(36_500 * 86_400);

/// Lists its entries, each with the release of the program that has added it.
#[derive(Default, Serialize, Deserialize)]
struct Journal(Vec<String>);

#[derive(Serialize, Deserialize)]
enum Message {
    Read,
    Add(String),
    Forward { to: String, entry: String },
    SetAlarm { seconds: u64 },
}

impl Actor for Journal {
    const CLASS: &'static str = "journal";
    type Message = Message;
    type Reply = Vec<String>;

    fn handle(&mut self, message: Message, context: &mut ActorContext) -> Vec<String> {
        match message {
            Message::Read => {}
            Message::Add(entry) => self.0.push(format!("{entry}@{}", env!("CARGO_PKG_VERSION"))),
            Message::Forward { to, entry } => context.send::<Self>(&to, Message::Add(entry)),
            Message::SetAlarm { seconds } => context.set_alarm(Duration::from_secs(seconds)),
        }
        self.0.clone()
    }

    fn alarm(&mut self, context: &mut ActorContext) {
        self.handle(Message::Add("alarm".into()), context);
    }
}

fn wait_while_present(file: PathBuf) {
    while file.exists() {
        std::thread::sleep(Duration::from_millis(200));
    }
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut tasks = shoal_mesh::ship(|| Tasks::new().actor::<Journal>().function(WAIT, wait_while_present));
    if let Some(executable) = std::env::var_os("SHIPPED_EXECUTABLE") {
        tasks = tasks.executable(executable).build_name(format!("process {}", std::process::id()));
    }
    let peer = Mesh::builder().invite(std::env::var("SHOAL_INVITE")?).guest().listen(([127, 0, 0, 1], 0));
    let mesh = peer.tasks(tasks).start().await?;
    for command in std::env::args().skip(1) {
        println!("{}", run_command(&mesh, &command).await?);
    }
    mesh.stop().await;
    Ok(())
}

async fn run_command(mesh: &Mesh, command: &str) -> Result<String, Box<dyn Error>> {
    let words: Vec<&str> = command.split(' ').collect();
    let (name, message) = match words[..] {
        ["read", name] => (name, Message::Read),
        ["add", name, entry] => (name, Message::Add(entry.into())),
        ["forward", name, to, entry] => (name, Message::Forward { to: to.into(), entry: entry.into() }),
        ["alarm", name, seconds] => (name, Message::SetAlarm { seconds: seconds.parse()? }),
        ["wait", file] => {
            let job = mesh.submit(WAIT, [PathBuf::from(file)]).detached().keep_for(KEEP).await?;
            return Ok(job.id().to_string());
        }
        _ => return Err(format!("there is no command '{command}'").into()),
    };
    Ok(mesh.named_actor::<Journal>(name)?.call(message).await?.join(" "))
}
