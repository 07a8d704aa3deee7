//! Hints for the refusals whose cause is not a wrong key.

use super::Refusal;
use crate::credentials::Settings;
use crate::location::Service;

/// The hint for a refusal whose code or message tells its cause.
pub(super) fn for_known_cause(refusal: &Refusal) -> Option<&'static str> {
    Some(match refusal.code.as_str() {
        "RequestTimeTooSkewed" => "this machine's clock differs from the server's; set it",
        "InvalidObjectState" | "BlobArchived" => "the file is archived; restore it, or leave it out by a pattern",
        "AuthorizationPermissionMismatch" => {
            "the identity needs a role such as Storage Blob Data Contributor, which Owner does not include; \
             a SAS token needs the permission"
        }
        "UserProjectMissing" => {
            "the bucket bills its readers: set GOOGLE_CLOUD_QUOTA_PROJECT, or user_project in the credential"
        }
        "PermanentRedirect" | "AuthorizationHeaderMalformed" | "IllegalLocationConstraintException" => {
            "name the bucket's region and endpoint: AWS_REGION and AWS_ENDPOINT_URL, or those of the credential"
        }
        code if code.starts_with("KMS.") || refusal.message.contains("kms:") => {
            "check that the KMS key exists, and that these keys may use it"
        }
        _ => return None,
    })
}

/// What else makes S3 deny a request with valid keys. Its answer does not tell.
pub(super) fn for_denial(refusal: &Refusal, verb: &str, service: Service, settings: &Settings) -> &'static str {
    if service != Service::S3 || refusal.code != "AccessDenied" {
        ""
    } else if verb == "write" && settings.encryption().is_none() {
        "; if the bucket demands encryption, set AWS_SERVER_SIDE_ENCRYPTION, or server_side_encryption in the credential"
    } else if !settings.pays_requests() {
        "; if the bucket bills its readers, set AWS_REQUEST_PAYER=requester, or request_payer in the credential"
    } else {
        ""
    }
}

/// The hint for a server that gives no answer, for this reason.
pub(super) fn for_silence(why: &str, service: Service) -> &'static str {
    match service {
        _ if !why.contains("certificate") => {
            "check the address, and that the server is up and can be reached from every peer"
        }
        Service::S3 => "check the server's name; for a private authority, set AWS_CA_BUNDLE where the peer starts",
        _ => "check the server's name; for a private authority, set SSL_CERT_FILE where the peer starts",
    }
}
