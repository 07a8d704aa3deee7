//! Regions such as `US` and `RegionOne`, which s3s refuses for their capitals.
//!
//! The region is part of a V4 signature. So such a signature is verified here, and replaced by one for a region that
//! s3s takes. s3s verifies that one in turn: a request that it reads otherwise than this module is refused.

use aws_lc_rs::{digest, hmac};
use data_encoding::HEXLOWER;
use http::request::Parts;
use http::{HeaderValue, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use s3s::region::Region;
use s3s::{S3Result, s3_error};
use shoal_runtime::Peer;

use crate::header;

/// The region of the new signature.
const USUAL: &str = "us-east-1";

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const ESCAPED_IN_PATH: &AsciiSet = &ESCAPED.remove(b'/');

/// A V4 signature, of a header or a link.
struct Signature {
    is_link: bool,
    key: String,
    /// The day, the region, the service, and a fixed word.
    scope: [String; 4],
    time: String,
    headers: String,
    payload: String,
    hex: String,
}

/// Replaces a good signature whose region s3s would refuse. Any other request stays as it is.
pub(crate) async fn normalize(owner: &Peer, parts: &mut Parts) -> S3Result<()> {
    let Some(mut signature) = Signature::of(parts).filter(|it| it.scope[1].parse::<Region>().is_err()) else {
        return Ok(());
    };
    if signature.payload.starts_with("STREAMING-AWS4") {
        return Err(s3_error!(
            InvalidRequest,
            "signed chunks need a region of small letters, digits and '-': set the region to {USUAL}"
        ));
    }
    let Ok((_, secret)) = owner.access_key(&signature.key).await else { return Ok(()) };
    let given = HEXLOWER.decode(signature.hex.as_bytes()).unwrap_or_default();
    if hmac::verify(&signature.signing_key(secret.reveal()), signature.text(parts).as_bytes(), &given).is_err() {
        return Ok(());
    }
    signature.scope[1] = USUAL.into();
    let tag = hmac::sign(&signature.signing_key(secret.reveal()), signature.text(parts).as_bytes());
    let hex = HEXLOWER.encode(tag.as_ref());
    if signature.is_link {
        let link = format!("{}?{}&X-Amz-Signature={hex}", parts.uri.path(), signature.query(&parts.uri));
        parts.uri = Uri::try_from(link).map_err(|error| s3_error!(InvalidURI, "{error}"))?;
    } else {
        let (credential, headers) = (signature.credential(), &signature.headers);
        let value = format!("AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders={headers}, Signature={hex}");
        parts.headers.insert("authorization", HeaderValue::try_from(value).map_err(|_| s3_error!(InvalidRequest))?);
    }
    Ok(())
}

impl Signature {
    fn of(parts: &Parts) -> Option<Self> {
        let parameter = |name: &str| header::parameter(&parts.uri, &format!("X-Amz-{name}")).map(String::from);
        let is_link = parameter("Signature").is_some();
        let in_header = |name: &str| {
            let fields = header::text(&parts.headers, "authorization")?.strip_prefix("AWS4-HMAC-SHA256")?;
            fields.split(',').find_map(|field| field.trim().strip_prefix(name)?.strip_prefix('=')).map(String::from)
        };
        let field = |name: &str| if is_link { parameter(name) } else { in_header(name) };
        let credential = field("Credential")?;
        let (key, scope) = credential.split_once('/')?;
        let scope = scope.split('/').map(String::from).collect::<Vec<_>>().try_into().ok()?;
        let (time, payload) = match is_link {
            true => (parameter("Date")?, "UNSIGNED-PAYLOAD"),
            false => (
                header::text(&parts.headers, "x-amz-date")?.into(),
                header::text(&parts.headers, "x-amz-content-sha256")?,
            ),
        };
        let (headers, hex) = (field("SignedHeaders")?, field("Signature")?);
        Some(Self { is_link, key: key.into(), scope, time, headers, payload: payload.into(), hex })
    }

    fn credential(&self) -> String {
        format!("{}/{}", self.key, self.scope.join("/"))
    }

    fn signing_key(&self, secret: &str) -> hmac::Key {
        let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
        let first = key(format!("AWS4{secret}").as_bytes());
        self.scope.iter().fold(first, |before, part| key(hmac::sign(&before, part.as_bytes()).as_ref()))
    }

    /// The string to sign.
    fn text(&self, parts: &Parts) -> String {
        let path = percent_decode_str(parts.uri.path()).decode_utf8_lossy();
        let path = utf8_percent_encode(&path, ESCAPED_IN_PATH);
        let mut request = format!("{}\n{path}\n{}\n", parts.method, self.query(&parts.uri));
        for name in self.headers.split(';') {
            let trim = |value: &HeaderValue| {
                String::from_utf8_lossy(value.as_bytes()).split_whitespace().collect::<Vec<_>>().join(" ")
            };
            let values: Vec<_> = parts.headers.get_all(name).iter().map(trim).collect();
            request.push_str(&format!("{name}:{}\n", values.join(",")));
        }
        request.push_str(&format!("\n{}\n{}", self.headers, self.payload));
        let hash = HEXLOWER.encode(digest::digest(&digest::SHA256, request.as_bytes()).as_ref());
        format!("AWS4-HMAC-SHA256\n{}\n{}\n{hash}", self.time, self.scope.join("/"))
    }

    /// The canonical query. That of a link has this signature's credential.
    fn query(&self, uri: &Uri) -> String {
        let escape = |text: &str| utf8_percent_encode(text, ESCAPED).to_string();
        let mut pairs = Vec::new();
        for (name, value) in header::parameters(uri).filter(|(name, _)| name != "X-Amz-Signature") {
            let is_credential = self.is_link && name == "X-Amz-Credential";
            pairs.push((escape(&name), if is_credential { escape(&self.credential()) } else { escape(&value) }));
        }
        pairs.sort_by(|one, other| one.0.cmp(&other.0));
        pairs.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
    }
}
