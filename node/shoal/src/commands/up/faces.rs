//! The faces of a peer: the listeners at which clients reach it.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use futures::future::join_all;
use shoal_cli::failure::Failure;
use shoal_cli::home::Home;
use shoal_gateway::{Api, LocalAccess};
use shoal_host::{RunningPeer, host_name};
use shoal_listener::{Listener, Serving, Tls};
use shoal_runtime::Peer;
use shoal_types::Faces;
use tokio::sync::watch;

use super::certificates::{self, CertificateFiles};
use super::ports;

/// The options of `shoal up` about clients.
#[derive(Debug, Args)]
#[command(next_help_heading = "Clients")]
pub(super) struct FaceArgs {
    /// Who needs no key on loopback: the 'owner' of the peer's process and root, only clients that send its 'token',
    /// or 'all' accounts of this machine.
    #[arg(long, env = "SHOAL_LOCAL_ACCESS", value_name = "WHO", default_value = "owner")]
    pub(super) local_access: LocalAccess,

    /// Also serve the HTTP API and the page here, for other machines: with TLS, and only to keys. See 'shoal login'.
    #[arg(long, value_name = "ADDR", value_parser = ports::parse_address)]
    https: Option<SocketAddr>,

    /// Also serve S3 here, for aws, rclone, boto3 and others. Each request needs a key: see 'shoal key new'.
    #[arg(long, value_name = "ADDR", value_parser = ports::parse_address)]
    s3: Option<SocketAddr>,

    /// Also serve WebHDFS here, for Hadoop, Spark and fsspec. Their user name is a key: see 'shoal key new'.
    #[arg(long, value_name = "ADDR", value_parser = ports::parse_address)]
    webhdfs: Option<SocketAddr>,

    /// Also serve Spark Connect here, usually at port 15002. Beyond loopback a client needs a key:
    /// sc://HOST:15002/;use_ssl=true;token=KEY
    #[cfg(feature = "spark")]
    #[arg(long, value_name = "ADDR", value_parser = ports::parse_address)]
    spark: Option<SocketAddr>,

    /// Also serve PostgreSQL's protocol here, usually at port 5432. The database is 'shoal'. User and password are a
    /// key's name and token; on loopback the peer's own account needs none as the user 'shoal'.
    #[cfg(feature = "postgres")]
    #[arg(long, value_name = "ADDR", value_parser = ports::parse_address)]
    postgres: Option<SocketAddr>,

    /// A name or address by which clients reach this machine. All are put into its certificate, and the first is told
    /// to clients [default: the address at which peers reach it].
    #[arg(long, value_name = "HOST", value_parser = parse_host)]
    public_host: Vec<String>,

    /// Use TLS for other protocols than the gateway's on loopback too. Beyond loopback it is always used.
    #[arg(long)]
    tls: bool,

    /// A certificate chain as PEM, read again when it changes [default: one from the mesh's own authority].
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,

    /// The private key of that certificate, as PEM.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
}

/// A protocol that the peer can serve.
struct Face {
    /// Its option, and its name in the status.
    name: &'static str,
    address: Option<SocketAddr>,
    always_tls: bool,
    serve: Serve,
}

type Serve = Box<dyn FnOnce(Listener, &RunningPeer) -> Serving>;

impl FaceArgs {
    /// One row for each face.
    fn wanted(&self, api: &Api) -> Vec<Face> {
        let own_names: Vec<_> = self.public_host.iter().cloned().chain(parse_host(&host_name())).collect();
        vec![
            Face {
                name: "https",
                address: self.https,
                always_tls: true,
                serve: {
                    let api = api.clone();
                    Box::new(move |listener, running| {
                        listener.serve(api.router(running.peer.clone()), Api::limits(), running.peer.client_budget())
                    })
                },
            },
            Face {
                name: "s3",
                address: self.s3,
                always_tls: false,
                serve: Box::new(move |listener, running| {
                    listener.serve(
                        shoal_s3::router(running.peer.clone(), &own_names),
                        shoal_s3::limits(),
                        running.peer.client_budget(),
                    )
                }),
            },
            Face {
                name: "webhdfs",
                address: self.webhdfs,
                always_tls: false,
                serve: Box::new(|listener, running| {
                    listener.serve(
                        shoal_webhdfs::router(running.peer.clone()),
                        shoal_webhdfs::limits(),
                        running.peer.client_budget(),
                    )
                }),
            },
            #[cfg(feature = "spark")]
            Face {
                name: "spark",
                address: self.spark,
                always_tls: false,
                serve: {
                    let access = api.loopback_access().clone();
                    Box::new(move |listener, running| {
                        let router =
                            shoal_spark::router(running.peer.clone(), access, running.connector(), running.programs());
                        listener.serve_over(
                            shoal_listener::Protocol::Http2,
                            router,
                            shoal_spark::limits(),
                            running.peer.client_budget(),
                        )
                    })
                },
            },
            #[cfg(feature = "postgres")]
            Face {
                name: "postgres",
                address: self.postgres,
                always_tls: false,
                serve: {
                    let access = api.loopback_access().clone();
                    Box::new(move |listener, running| shoal_postgres::serve(listener, running.peer.clone(), access))
                },
            },
        ]
    }

    /// Opens the sockets and reads the user's certificate, so that mistakes show before the peer starts.
    pub(super) async fn bind(&self) -> Result<BoundFaces, Failure> {
        let (tls, mut faces) = (Tls::default(), Vec::new());
        let api = Api::new(self.local_access);
        for face in self.wanted(&api) {
            let Some(address) = face.address else { continue };
            let is_tls = face.always_tls || self.tls || !address.ip().is_loopback();
            let listener = Listener::bind(address, is_tls.then(|| tls.clone())).await.map_err(|error| {
                let hint = match error.kind() {
                    ErrorKind::AddrInUse => "another peer may run here (shoal status); port 0 takes a free one",
                    _ => "choose an address of this machine; 0.0.0.0:PORT is all of them",
                };
                Failure::request(format!("--{} cannot listen on {address}: {error}", face.name), hint)
            })?;
            faces.push((face, listener));
        }
        let tls = faces.iter().any(|(_, listener)| listener.is_tls()).then_some(tls);
        let files = match (&tls, self.tls_cert.clone().zip(self.tls_key.clone())) {
            (Some(tls), Some((chain, key))) => Some(CertificateFiles::present(tls, chain, key)?),
            (None, None) if !self.tls => None,
            (Some(_), None) => None,
            (None, _) => {
                let hint = "add --https 0.0.0.0:7443; or, if they are kept from before: --forget tls,tls-cert";
                return Err(Failure::usage("nothing is served with TLS", hint));
            }
        };
        if let Some(tls) = &tls {
            api.show_authority_of(tls.clone());
        }
        Ok(BoundFaces { api, faces, tls, files, public_hosts: self.public_host.clone() })
    }
}

/// Faces that listen and do not serve yet.
pub(super) struct BoundFaces {
    pub(super) api: Api,
    faces: Vec<(Face, Listener)>,
    tls: Option<Tls>,
    files: Option<CertificateFiles>,
    public_hosts: Vec<String>,
}

impl BoundFaces {
    /// Serves each face. Clients learn of them by [`ServedFaces::publish`].
    pub(super) fn serve(self, running: &RunningPeer, home: &Home) -> ServedFaces {
        let (mut endpoints, mut servings) = (Vec::new(), Vec::new());
        for (face, listener) in self.faces {
            let (address, is_tls) = (listener.address(), listener.is_tls());
            endpoints.push(Endpoint { name: face.name, address, is_tls });
            servings.push((face.serve)(listener, running));
        }
        let (certified, hosts) = watch::channel(urls_and_hosts(&endpoints, &self.public_hosts, &running.addresses).1);
        match (self.tls, self.files) {
            (Some(tls), Some(files)) => running.peer.spawn_essential("certificates", files.follow(tls)),
            (Some(tls), None) => {
                let issue = certificates::issue_from_mesh(tls, running.peer.clone(), home.clone(), hosts);
                running.peer.spawn_essential("certificates", issue);
            }
            (None, _) => {}
        }
        ServedFaces { endpoints, public_hosts: self.public_hosts, certified, servings }
    }
}

/// Where and how a face listens.
struct Endpoint {
    name: &'static str,
    address: SocketAddr,
    is_tls: bool,
}

/// The URLs of the faces and the names for the certificate, given the peer's addresses for other peers.
fn urls_and_hosts(endpoints: &[Endpoint], public_hosts: &[String], addresses: &[String]) -> (Faces, Vec<String>) {
    let mut hosts = public_hosts.to_vec();
    hosts.extend(addresses.iter().filter_map(|address| parse_host(address.rsplit_once(':')?.0).ok()));
    hosts.extend(parse_host(&host_name()));
    hosts.extend(["localhost", "127.0.0.1", "::1"].map(String::from));
    let mut urls = Faces::new();
    for face in endpoints {
        let ip = face.address.ip();
        let is_public = ip.is_unspecified() || (face.is_tls && !public_hosts.is_empty());
        let is_served = |host: &&String| ip.is_ipv6() || !host.contains(':') || public_hosts.contains(host);
        let host = hosts.iter().find(is_served).filter(|_| is_public).cloned().unwrap_or_else(|| ip.to_string());
        urls.insert(face.name.into(), url(face.name, face.is_tls, &host, face.address.port()));
        hosts.extend((!ip.is_unspecified()).then(|| ip.to_string()));
    }
    if endpoints.iter().any(|face| face.name == "s3") {
        // For buckets in host names.
        hosts
            .extend(public_hosts.iter().filter(|host| host.parse::<IpAddr>().is_err()).map(|host| format!("*.{host}")));
    }
    hosts.sort();
    hosts.dedup();
    (urls, hosts)
}

/// Faces that serve.
pub(super) struct ServedFaces {
    endpoints: Vec<Endpoint>,
    public_hosts: Vec<String>,
    /// The names that a certificate from the mesh has.
    certified: watch::Sender<Vec<String>>,
    servings: Vec<Serving>,
}

impl ServedFaces {
    /// Tells members and the certificate where the faces are, given the peer's addresses. Returns their URLs.
    pub(super) fn publish(&self, peer: &Peer, addresses: &[String]) -> Faces {
        let (urls, hosts) = urls_and_hosts(&self.endpoints, &self.public_hosts, addresses);
        if *self.certified.borrow() != hosts {
            self.certified.send_replace(hosts);
        }
        peer.publish_faces(urls.clone());
        urls
    }

    /// Waits at most `grace` for the requests under way.
    pub(super) async fn stop(self, grace: Duration) {
        join_all(self.servings.into_iter().map(|serving| serving.stop(grace))).await;
    }
}

/// The address of a face as its clients write it.
fn url(face: &str, is_tls: bool, host: &str, port: u16) -> String {
    let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    match (face, is_tls) {
        ("spark", false) => format!("sc://{address}"),
        ("spark", true) => format!("sc://{address}/;use_ssl=true"),
        ("postgres", false) => format!("postgresql://shoal@{address}/shoal"),
        ("postgres", true) => format!("postgresql://{address}/shoal?sslmode=verify-full"),
        (_, false) => format!("http://{address}"),
        (_, true) => format!("https://{address}"),
    }
}

/// Parses a host name or an IP address, as a certificate can hold it.
fn parse_host(text: &str) -> Result<String, String> {
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    match text.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) => Ok(address.to_string()),
        Err(_) if text.len() <= 253 && text.split('.').all(is_label) => Ok(text.to_ascii_lowercase()),
        Err(_) => Err("a host name or an IP address is wanted, without a port".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_a_name_or_an_address_and_goes_into_a_url() {
        let url = |host| parse_host(host).map(|host| url("https", true, &host, 7443)).ok();
        assert_eq!(url("Data-7.example").as_deref(), Some("https://data-7.example:7443"));
        assert_eq!(url("[::1]").as_deref(), Some("https://[::1]:7443"));
        for bad in ["", "a:1", "https://a", "a..b", "ü.example", "a/b"] {
            assert_eq!(url(bad), None, "{bad}");
        }
    }
}
