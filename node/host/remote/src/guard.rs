//! Decides where a peer may send requests. Nothing here makes a connection.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use shoal_types::{Error, ErrorCode, Result, shown_url};
use url::Host;

use crate::location::{Location, Prefix, Service};

/// The metadata services outside the link-local range: those of Alibaba, Azure and Oracle.
const METADATA_ADDRESSES: [Ipv4Addr; 3] =
    [Ipv4Addr::new(100, 100, 100, 200), Ipv4Addr::new(168, 63, 129, 16), Ipv4Addr::new(192, 0, 0, 192)];

/// Names of metadata services. A proxy would resolve them out of the peer's sight.
const METADATA_NAMES: [&str; 5] =
    ["metadata", "metadata.goog", "metadata.google.internal", "instance-data", "instance-data.ec2.internal"];

/// The URLs that the owner of a peer lets it reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Allowed {
    Nothing,
    /// Those at or below these prefixes, such as `s3://lake/sales` or `https://`.
    Prefixes(Vec<String>),
    Everything,
}

impl Allowed {
    /// Reads the values of `--allow-remote`, where `*` stands for everything.
    pub fn parse(values: &[String]) -> Result<Self> {
        let values: Vec<&str> = values.iter().map(|value| value.trim()).filter(|value| !value.is_empty()).collect();
        let allowed = match values[..] {
            [] => Self::Nothing,
            _ if values.contains(&"*") => Self::Everything,
            _ => Self::Prefixes(values.into_iter().map(str::to_owned).collect()),
        };
        Guard::new(&allowed).map(|_| allowed)
    }
}

/// [`Allowed`], parsed. `None` allows everything.
pub(crate) struct Guard(Option<Vec<Prefix>>);

impl Guard {
    pub(crate) fn new(allowed: &Allowed) -> Result<Self> {
        Ok(Self(match allowed {
            Allowed::Nothing => Some(Vec::new()),
            Allowed::Prefixes(texts) => Some(texts.iter().map(|text| Prefix::parse(text)).collect::<Result<_>>()?),
            Allowed::Everything => None,
        }))
    }

    /// Takes a URL apart, if the peer may reach it.
    pub(crate) fn locate(&self, url: &str) -> Result<Location> {
        let location = Location::parse(url)?;
        if matches!(location.service, Service::Web | Service::Hdfs | Service::Broker | Service::Database) {
            check_host(host_name(&location.host))?;
        }
        match &self.0 {
            Some(prefixes) if !prefixes.iter().any(|prefix| prefix.covers(&location)) => Err(Error::invalid(
                format!("the peer is not allowed to reach '{}'", shown_url(url)),
                format!("its owner allows that by starting it with: shoal up --allow-remote {}", location.base),
            )
            .with_code(ErrorCode::RemoteNotAllowed)),
            _ => Ok(location),
        }
    }
}

/// The host in an origin or in `HOST:PORT`.
pub(crate) fn host_name(origin: &str) -> &str {
    let authority = origin.split_once("://").map_or(origin, |(_, authority)| authority);
    authority.rsplit_once(':').filter(|(_, port)| !port.contains(']')).map_or(authority, |(host, _)| host)
}

/// Refuses a host that is a forbidden address in any spelling, or the name of a metadata service.
pub(crate) fn check_host(host: &str) -> Result<()> {
    let is_refused = match Host::parse(host) {
        Ok(Host::Ipv4(address)) => is_forbidden(address.into()),
        Ok(Host::Ipv6(address)) => is_forbidden(address.into()),
        Ok(Host::Domain(name)) => METADATA_NAMES.contains(&name.trim_end_matches('.')),
        Err(_) if host.is_empty() => false,
        Err(error) => return Err(Error::invalid(format!("'{host}' is not a host: {error}"), "")),
    };
    if is_refused { Err(forbidden(host)) } else { Ok(()) }
}

/// The addresses of a DNS answer that may be dialled. It fails if that leaves none.
pub(crate) fn permitted_addresses(host: &str, answer: impl Iterator<Item = SocketAddr>) -> Result<Vec<SocketAddr>> {
    let (refused, permitted): (Vec<_>, Vec<_>) = answer.partition(|address| is_forbidden(address.ip()));
    if permitted.is_empty() && !refused.is_empty() { Err(forbidden(host)) } else { Ok(permitted) }
}

/// Refuses a name that another resolver will look up, if any address of it is forbidden here.
pub(crate) fn check_addresses(host: &str, mut answer: impl Iterator<Item = SocketAddr>) -> Result<()> {
    if answer.any(|address| is_forbidden(address.ip())) { Err(forbidden(host)) } else { Ok(()) }
}

/// Whether an address is link-local or that of a cloud's metadata service.
fn is_forbidden(address: IpAddr) -> bool {
    let embedded = |high: u16, low: u16| is_forbidden(Ipv4Addr::from(u32::from(high) << 16 | u32::from(low)).into());
    match address {
        IpAddr::V4(address) => address.is_link_local() || METADATA_ADDRESSES.contains(&address),
        IpAddr::V6(address) => match address.segments() {
            // The services of Amazon and Google.
            [0xfd00, 0xec2, ..] | [0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254] => true,
            // IPv4 within IPv6: compatible, mapped, translated, NAT64 and 6to4.
            [0, 0, 0, 0, 0 | 0xffff, 0 | 0xffff, high, low]
            | [0x64, 0xff9b, .., high, low]
            | [0x2002, high, low, ..] => embedded(high, low),
            _ => address.is_unicast_link_local(),
        },
    }
}

fn forbidden(host: &str) -> Error {
    Error::invalid(
        format!("'{host}' is a link-local or metadata address, which a peer never fetches"),
        "serve the data at another address",
    )
}
