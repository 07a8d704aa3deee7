//! Logs in by SASL: PLAIN (RFC 4616), or SCRAM (RFC 5802) with SHA-256 or SHA-512.

use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2, rand};
use bytes::Bytes;
use data_encoding::BASE64;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use shoal_types::{Error, Result};

use super::connection::Connection;

/// The rounds of hashing that a broker may ask for. Kafka's own range is 4,096 to 16,384.
const ITERATIONS: std::ops::RangeInclusive<u32> = 4096..=1_000_000;

/// Does nothing without a credential.
pub(super) async fn authenticate(connection: &mut Connection) -> Result<()> {
    let broker = connection.broker.clone();
    let Some(user) = broker.login.get("user") else {
        return match broker.login.get("token") {
            Some(_) => Err(Error::invalid("Shoal does not log in to Kafka by a token", "store a user and a password")),
            None => Ok(()),
        };
    };
    let password = broker.login.get("password").unwrap_or_default();
    let mechanism = broker.login.get("mechanism").unwrap_or("PLAIN");
    let handshake = SaslHandshakeRequest::default().with_mechanism(mechanism.to_owned().into());
    let answer = connection.ask(&handshake, 1..=1).await?;
    if answer.error_code != 0 {
        let offered: Vec<&str> = answer.mechanisms.iter().map(|name| name.as_str()).collect();
        let what = format!("does not take {mechanism}, but: {}", offered.join(", "));
        return Err(broker.error(what, "set 'mechanism' in the credential: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"));
    }
    if mechanism == "PLAIN" {
        return say(connection, format!("\0{user}\0{password}")).await.map(drop);
    }
    let mut nonce = [0; 24];
    rand::fill(&mut nonce).map_err(|_| Error::bug("no random bytes"))?;
    let scram = Scram::new(mechanism, user, BASE64.encode(&nonce));
    let challenge = say(connection, scram.first()).await?;
    let broken = |what: &str| broker.error(what, "check that the address is that of the right broker");
    let (proof, expected) = scram.prove(password, &challenge).ok_or_else(|| broken("sends no challenge of SCRAM"))?;
    if say(connection, proof).await?.split(',').next() != Some(expected.as_str()) {
        return Err(broken("does not prove that it knows the password"));
    }
    Ok(())
}

async fn say(connection: &mut Connection, message: String) -> Result<String> {
    let request = SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from(message));
    let answer = connection.ask(&request, 0..=1).await?;
    connection.check_with(answer.error_code, answer.error_message.as_deref(), "the login")?;
    Ok(String::from_utf8_lossy(&answer.auth_bytes).into_owned())
}

/// The client's side of one exchange.
pub(super) struct Scram {
    algorithms: (hmac::Algorithm, pbkdf2::Algorithm),
    nonce: String,
    /// The first message without its header.
    greeting: String,
}

impl Scram {
    pub(super) fn new(mechanism: &str, user: &str, nonce: String) -> Self {
        let algorithms = match mechanism {
            "SCRAM-SHA-512" => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
            _ => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
        };
        let greeting = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        Self { algorithms, nonce, greeting }
    }

    pub(super) fn first(&self) -> String {
        format!("n,,{}", self.greeting)
    }

    /// The answer to a challenge, and what the server must say to that.
    pub(super) fn prove(&self, password: &str, challenge: &str) -> Option<(String, String)> {
        let (signing, stretching) = self.algorithms;
        let field = |name: &str| challenge.split(',').find_map(|field| field.strip_prefix(name));
        let nonce = field("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let salt = BASE64.decode(field("s=")?.as_bytes()).ok()?;
        let iterations = field("i=")?.parse().ok().filter(|count| ITERATIONS.contains(count))?;
        let mut salted = vec![0; signing.digest_algorithm().output_len()];
        pbkdf2::derive(stretching, NonZeroU32::new(iterations)?, &salt, password.as_bytes(), &mut salted);
        let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(signing, key), text.as_bytes());
        let unproved = format!("c=biws,r={nonce}");
        let transcript = format!("{},{challenge},{unproved}", self.greeting);
        let client_key = sign(&salted, "Client Key");
        let signature = sign(digest::digest(signing.digest_algorithm(), client_key.as_ref()).as_ref(), &transcript);
        let proof: Vec<u8> =
            client_key.as_ref().iter().zip(signature.as_ref()).map(|(one, other)| one ^ other).collect();
        let verifier = sign(sign(&salted, "Server Key").as_ref(), &transcript);
        Some((format!("{unproved},p={}", BASE64.encode(&proof)), format!("v={}", BASE64.encode(verifier.as_ref()))))
    }
}
