//! `shoal login`, `shoal logout` and `shoal cert`: using a mesh from another machine.

use std::io::{BufRead, IsTerminal, Read};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use shoal_gateway::{Client, ClientError, Login, Trust};
use shoal_listener::fingerprint;
use shoal_types::SecretText;

use crate::failure::Failure;
use crate::interrupt::say;
use crate::login_file::LoginFile;
use crate::target::{self, Target};
use crate::{CommandFuture, stdout};

/// The longest line that is read as a key or an answer.
const LINE_BYTES_MAX: u64 = 1 << 10;

#[derive(Debug, Subcommand)]
pub enum LoginCommand {
    Login(LoginArgs),
    Logout(LogoutArgs),
    Cert(CertArgs),
}

impl LoginCommand {
    pub fn run(self) -> CommandFuture {
        match self {
            Self::Login(args) => Box::pin(args.run()),
            Self::Logout(_) => Box::pin(async { logout() }),
            Self::Cert(args) => Box::pin(args.run()),
        }
    }
}

/// Use a mesh on other machines: later commands and Python go there, with this key.
#[derive(Debug, Args)]
#[command(after_help = "The key comes from SHOAL_KEY, or else from standard input or a prompt.

On a peer: 'shoal up --https 0.0.0.0:7443' listens, 'shoal key new NAME' makes a key, and 'shoal cert --pin' prints \
the pin.

Examples:
  shoal login https://data1.example:7443                          shows the pin, and asks
  shoal login https://10.0.0.5:7443 --pin sha256:9f86… < key.txt
  shoal login https://data1.example:7443 --ca-file company.pem")]
pub struct LoginArgs {
    /// Any peer of the mesh, or several with commas between them. The others are learnt from it.
    #[arg(value_name = "https://HOST:PORT")]
    url: String,

    /// The fingerprint of the mesh's certificate authority.
    #[arg(long, value_name = "sha256:HEX", conflicts_with = "ca_file")]
    pin: Option<String>,

    /// Trust the issuers in this PEM file instead of the system's. [env: SHOAL_CA_FILE]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

impl LoginArgs {
    async fn run(self) -> Result<(), Failure> {
        let file = locate()?;
        if !self.url.contains("://") {
            return Err(Failure::usage("the address has no scheme", format!("shoal login https://{}", self.url)));
        }
        let address = choose_peer(&self.url).await?;
        let trust = match &self.pin {
            None if !address.starts_with("https://") => Trust::System,
            None => unpinned_trust(&address, self.ca_file.as_deref()).await?,
            Some(pin) => pinned_trust(&address, Some(pin)).await?,
        };
        let key = match target::key_from_environment() {
            Some(key) => key,
            None => read_key()?,
        };
        let mut login = Login { peers: vec![address.clone()], key: Some(key), trust };
        let client = Client::open(&login)?;
        let (key, status) = (client.own_key().await?, client.status().await?);
        login.peers.extend(client.addresses_in(&status));
        file.write(&login)?;
        say(format_args!("logged in at {address} with the key '{}'", key.map(|key| key.name).unwrap_or_default()));
        say(format_args!("the key is kept in {}; forget it with: shoal logout", file.path().display()));
        if target::peer_from_environment().is_some() {
            say("warning: SHOAL_PEER is set, and commands ask that peer instead");
        }
        Ok(())
    }
}

/// Returns the first of the listed peers that answers, or else the last. No key is sent.
async fn choose_peer(list: &str) -> Result<String, Failure> {
    let listed = Login::at_any(list).map_err(|error| Failure::usage(&error, error.hint()))?.peers;
    let checked: Result<Vec<String>, _> = listed.iter().map(|address| Client::check_address(address)).collect();
    let mut addresses = checked.map_err(|error| Failure::usage(&error, ""))?;
    let last = addresses.pop().unwrap_or_default();
    for address in addresses {
        match Client::unverified_authority(&address).await {
            Ok(_) | Err(ClientError::Shoal(_)) => return Ok(address),
            Err(error) => say(format_args!("{error}; asking the next peer")),
        }
    }
    Ok(last)
}

/// The issuers that are named, else the system's if they will do, else the mesh's once the user agrees.
async fn unpinned_trust(address: &str, ca_file: Option<&Path>) -> Result<Trust, Failure> {
    if let named @ Trust::Issuer(_) = target::named_trust(ca_file)? {
        return Ok(named);
    }
    // A machine without any certificates makes no client.
    let Ok(client) = Client::new(address) else { return pinned_trust(address, None).await };
    match client.status().await {
        Ok(_) | Err(ClientError::Shoal(_)) => Ok(Trust::System),
        Err(error) if error.is_untrusted() => pinned_trust(address, None).await,
        Err(error) => Err(error.into()),
    }
}

async fn pinned_trust(address: &str, pin: Option<&str>) -> Result<Trust, Failure> {
    let authority = Client::unverified_authority(address).await?;
    let found = fingerprint(&authority).unwrap_or_default();
    let compare = "compare it with what 'shoal cert --pin' prints on a peer";
    match pin {
        Some(pin) if digits(pin) == digits(&found) => {}
        Some(_) => {
            let what = format!("the authority at {address} has the pin {found}, not the one given; no key was sent");
            return Err(Failure::request(what, format!("this may be another mesh, or somebody between: {compare}")));
        }
        None if !std::io::stdin().is_terminal() => {
            let what = format!("the mesh at {address} has an authority of its own, with the pin {found}");
            return Err(Failure::request(what, format!("{compare}, and give it with --pin")));
        }
        None => {
            eprint!("the mesh at {address} has an authority of its own, with the pin\n  {found}\n{compare}\n");
            eprint!("is it the same? [y/N] ");
            if !matches!(read_line()?.to_ascii_lowercase().as_str(), "y" | "yes") {
                return Err(Failure::request("the mesh is not trusted; no key was sent", ""));
            }
        }
    }
    Ok(Trust::Mesh(authority))
}

/// The hex digits of a pin, also of one as OpenSSL prints it.
fn digits(pin: &str) -> String {
    pin.trim().to_ascii_lowercase().trim_start_matches("sha256:").replace(':', "")
}

fn read_key() -> Result<SecretText, Failure> {
    let key = if std::io::stdin().is_terminal() && std::io::stderr().is_terminal() {
        eprint!("key: ");
        let typed = console::Term::stderr().read_secure_line();
        typed.map_err(|error| Failure::request(format!("cannot read the key: {error}"), ""))?.trim().to_owned()
    } else {
        read_line()?
    };
    match key.is_empty() {
        true => Err(Failure::usage("no key was given", "give it on standard input or in SHOAL_KEY")),
        false => Ok(SecretText::new(key)),
    }
}

fn read_line() -> Result<String, Failure> {
    let mut line = String::new();
    let read = std::io::stdin().lock().take(LINE_BYTES_MAX).read_line(&mut line);
    read.map_err(|error| Failure::request(format!("cannot read standard input: {error}"), ""))?;
    Ok(line.trim().to_owned())
}

fn locate() -> Result<LoginFile, Failure> {
    LoginFile::locate().ok_or_else(|| Failure::request("there is no home directory", "set SHOAL_LOGIN_FILE"))
}

/// Forget the login on this machine. The key itself stays valid until 'shoal key rm'.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  shoal logout")]
pub struct LogoutArgs {}

fn logout() -> Result<(), Failure> {
    say(if locate()?.remove()? { "logged out" } else { "nobody is logged in" });
    Ok(())
}

/// Print the certificate of the mesh's authority, by which clients verify every peer. It is no secret.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal cert --pin                                  for 'shoal login'
  shoal cert > mesh.pem                             for curl --cacert and AWS_CA_BUNDLE
  shoal cert | keytool -importcert -noprompt -keystore mesh.p12 -storepass changeit")]
pub struct CertArgs {
    /// Print its fingerprint instead.
    #[arg(long)]
    pin: bool,

    #[command(flatten)]
    target: Target,
}

impl CertArgs {
    async fn run(self) -> Result<(), Failure> {
        let authority = self.target.client()?.authority().await?;
        match self.pin {
            true => stdout::line(fingerprint(&authority).unwrap_or_default()),
            false => stdout::text(&authority),
        }
    }
}
