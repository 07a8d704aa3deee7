//! The environment by which programs find the peers of `shoal dev`.

use shoal_gateway::read_token;
use shoal_types::{KeyName, Rights, SecretText};

use super::own_store;
use crate::failure::Failure;
use crate::local_mesh::LocalMesh;

/// The name of the key for S3 and WebHDFS.
const KEY_NAME: &str = "dev";

/// Variables that would outrank those for S3, and send a client to another store or with another key.
const OUTRANKING: [&str; 6] = [
    "AWS_ENDPOINT_URL_S3",
    "AWS_ENDPOINT",
    "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
    "AWS_PROFILE",
    "AWS_SESSION_TOKEN",
    "AWS_SECURITY_TOKEN",
];

/// What to set, and what to remove.
#[derive(Default)]
pub(super) struct Variables {
    pub(super) set: Vec<(&'static str, String)>,
    pub(super) unset: Vec<&'static str>,
}

impl Variables {
    /// Makes a key if the peers serve a protocol that needs one.
    pub(super) async fn of(mesh: &LocalMesh) -> Result<Self, Failure> {
        // A key of another mesh would be refused.
        let mut variables = Self { set: Vec::new(), unset: vec!["SHOAL_KEY"] };
        variables.add_addresses("SHOAL_PEER", "SHOAL_DEV_PEERS", &mesh.gateways());
        // Clients of other protocols do not look for a peer's token themselves.
        let tokens: Vec<_> = mesh.gateways().iter().map(|gateway| read_token(gateway.parse().ok()?)).collect();
        let with_tokens = |face: &str, parameter: &str| -> Vec<String> {
            let with_token = |(url, token): (String, &Option<SecretText>)| match token {
                Some(token) => format!("{url}{parameter}={}", token.reveal()),
                None => url,
            };
            mesh.urls(face).into_iter().zip(&tokens).map(with_token).collect()
        };
        variables.add_spark(&with_tokens("spark", "/;x-shoal"));
        variables.add_postgres(&with_tokens("postgres", "?password"));
        let (s3, webhdfs) = (mesh.urls("s3"), mesh.urls("webhdfs"));
        if s3.is_empty() {
            own_store::forget(&mesh.client(0)?).await?;
        }
        if s3.is_empty() && webhdfs.is_empty() {
            return Ok(variables);
        }
        let (client, name) = (mesh.client(0)?, KeyName::new(KEY_NAME)?);
        // Nothing gives the secret of an earlier start again.
        if client.keys().await?.iter().any(|key| key.name == KEY_NAME) {
            client.remove_key(&name).await?;
        }
        let new = client.create_key(&name, &Rights { is_admin: true, ..Rights::default() }, None).await?;
        if let Some(endpoint) = s3.first() {
            own_store::register(&client, endpoint, &new.key.access_key_id, new.secret_access_key.reveal()).await?;
            variables.add_addresses("AWS_ENDPOINT_URL", "SHOAL_DEV_S3", &s3);
            variables.unset.extend(OUTRANKING);
            variables.set.extend([
                ("AWS_ACCESS_KEY_ID", new.key.access_key_id.clone()),
                ("AWS_SECRET_ACCESS_KEY", new.secret_access_key.reveal().to_owned()),
                ("AWS_REGION", "us-east-1".to_owned()),
                ("AWS_DEFAULT_REGION", "us-east-1".to_owned()),
                ("AWS_ALLOW_HTTP", "true".to_owned()),
            ]);
        }
        if !webhdfs.is_empty() {
            variables.add_addresses("SHOAL_WEBHDFS", "SHOAL_DEV_WEBHDFS", &webhdfs);
            variables.set.push(("HADOOP_USER_NAME", new.token.reveal().to_owned()));
        }
        Ok(variables)
    }

    pub(super) fn add_spark(&mut self, urls: &[String]) {
        if !urls.is_empty() {
            self.add_addresses("SPARK_REMOTE", "SHOAL_DEV_SPARK", urls);
            // With a token of another server, clients would insist on TLS.
            self.unset.push("SPARK_CONNECT_AUTHENTICATE_TOKEN");
        }
    }

    /// The same as two lines for a shell.
    pub(super) fn for_shell(&self) -> String {
        let assign = |(name, value): &(&str, String)| match value.contains([';', '?']) {
            true => format!("{name}='{value}'"),
            false => format!("{name}={value}"),
        };
        let set: Vec<_> = self.set.iter().map(assign).collect();
        format!("unset {}\nexport {}", self.unset.join(" "), set.join(" "))
    }

    /// Each URL is `postgresql://USER@HOST:PORT/DATABASE`, with `?password=TOKEN` if the peer has a token.
    fn add_postgres(&mut self, urls: &[String]) {
        let Some((_, first)) = urls.first().and_then(|url| url.split_once("://")) else { return };
        let parts = first.split("?password=").flat_map(|part| part.split(['@', ':', '/'])).map(str::to_owned);
        self.set.extend(["PGUSER", "PGHOST", "PGPORT", "PGDATABASE", "PGPASSWORD"].into_iter().zip(parts));
        self.add_addresses("SHOAL_POSTGRES", "SHOAL_DEV_POSTGRES", urls);
        // These would send a client to another server, or have it insist on TLS or a password.
        self.unset.extend([
            "PGHOSTADDR",
            "PGSERVICE",
            "PGSSLMODE",
            "PGSSLROOTCERT",
            "PGCHANNELBINDING",
            "PGREQUIREAUTH",
        ]);
    }

    fn add_addresses(&mut self, of_first: &'static str, of_all: &'static str, addresses: &[String]) {
        self.set.extend([(of_first, addresses.first().cloned().unwrap_or_default()), (of_all, addresses.join(","))]);
    }
}
