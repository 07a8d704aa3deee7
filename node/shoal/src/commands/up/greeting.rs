//! What `shoal up` prints once the peer is ready.

use shoal_cli::browser;
use shoal_cli::home::{Home, PeerFile};
use shoal_cli::login_file::LoginFile;

/// The message after a start: the peer's addresses, and how to join it.
pub(super) fn greeting(peer: &PeerFile, home: &Home, quiet: bool, invite: Option<String>) -> String {
    let mut text = describe_peer(peer, home);
    if quiet || peer.listen.is_empty() {
        return text;
    }
    match invite {
        Some(invite) => {
            text += "another machine joins with this, which holds the mesh's secret:\n";
            text += &format!("  shoal up --invite {invite}\n");
        }
        None => {
            text += &format!("another machine joins by what this prints:\n  shoal invite{}\n", home.dir_option());
        }
    }
    text
}

/// Formats the peer's name, addresses and data directory.
pub(super) fn describe_peer(peer: &PeerFile, home: &Home) -> String {
    let faces: String = peer.faces.iter().map(|(name, url)| format!("  {name:<8} {url}\n")).collect();
    let is_elsewhere = LoginFile::locate().is_some_and(|file| file.path().exists());
    let login = if is_elsewhere { "commands ask the mesh of 'shoal login' until: shoal logout\n" } else { "" };
    format!(
        "peer {} ({}) is up\n  gateway  http://{}\n  page     {}\n{faces}  peers    {}\n  data     {}\n{login}",
        peer.name,
        peer.id.get(..8).unwrap_or(&peer.id),
        peer.gateway,
        browser::page(&peer.gateway),
        if peer.listen.is_empty() { "dials out only".into() } else { peer.listen.join(", ") },
        home.dir().display(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_greeting_tells_how_to_join_and_not_the_secret_where_it_may_be_kept() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::locate(Some(dir.path())).unwrap();
        let secret = home.secret(None, false).unwrap();
        let peer = PeerFile {
            pid: 1,
            id: "abcdefghijkl".into(),
            name: "n".into(),
            gateway: "127.0.0.1:7480".into(),
            listen: vec!["192.168.1.5:7400".into()],
            faces: Default::default(),
            started_without_mesh: false,
        };
        let invite = home.invite(&peer).unwrap().unwrap();
        let text = greeting(&peer, &home, false, None);
        assert!(text.contains(&format!("shoal invite --dir {}", dir.path().display())), "{text}");
        assert!(!text.contains(&secret) && !text.contains(&invite), "{text}");
        let text = greeting(&peer, &home, false, Some(invite.clone()));
        assert!(text.contains(&format!("shoal up --invite {invite}\n")), "{text}");
    }
}
