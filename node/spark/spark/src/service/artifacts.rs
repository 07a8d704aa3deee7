//! `AddArtifacts` and `ArtifactStatus`. The only artifacts that Shoal takes are local rows.

use bytes::BytesMut;
use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};
use shoal_spark_plan::unsupported;
use shoal_types::{Error, Result};

use super::{CallerService, address};
use crate::grpc::RequestStream;
use crate::messages::Flag;
use crate::messages::artifacts::{
    AddArtifactsRequest, AddArtifactsResponse, ArtifactChunk, ArtifactStatusesRequest, ArtifactStatusesResponse,
    ArtifactSummary,
};
use crate::session::{LOCAL_BYTES_MAX, Session};

/// The name of local rows is this, and their SHA-256.
const ROWS_PREFIX: &str = "cache/";

/// Artifacts in one call.
const ARTIFACTS_MAX: usize = 10_000;

/// An artifact whose chunks are arriving.
struct Upload {
    hash: String,
    bytes: BytesMut,
    is_intact: bool,
}

impl CallerService {
    pub(super) async fn artifact_status(self, request: ArtifactStatusesRequest) -> Result<ArtifactStatusesResponse> {
        let session =
            self.session(address(request.session_id, request.user_context, request.observed_session_id)).await?;
        let status = |name: String| {
            let is_set = name.strip_prefix(ROWS_PREFIX).is_some_and(|hash| session.has_upload(hash));
            (name, Flag { is_set })
        };
        let statuses = request.names.into_iter().map(status).collect();
        let (session_id, server_side_session_id) = (session.id.clone(), session.server_id.clone());
        Ok(ArtifactStatusesResponse { session_id, server_side_session_id, statuses })
    }

    pub(super) async fn add_artifacts(
        self,
        mut requests: RequestStream<AddArtifactsRequest>,
    ) -> Result<AddArtifactsResponse> {
        let mut response = AddArtifactsResponse::default();
        while let Some(request) = requests.next().await? {
            let session =
                self.session(address(request.session_id, request.user_context, request.observed_session_id)).await?;
            (response.session_id, response.server_side_session_id) = (session.id.clone(), session.server_id.clone());
            for artifact in request.batch.unwrap_or_default().artifacts {
                let mut upload = Upload::begin(&artifact.name)?;
                upload.add(artifact.data)?;
                upload.finish(&session, &mut response.artifacts)?;
            }
            if let Some(begin) = request.begin_chunk {
                let mut upload = Upload::begin(&begin.name)?;
                upload.add(begin.initial_chunk)?;
                while (upload.bytes.len() as i64) < begin.total_bytes {
                    upload.add(requests.first().await?.chunk)?;
                }
                upload.finish(&session, &mut response.artifacts)?;
            }
        }
        Ok(response)
    }
}

impl Upload {
    fn begin(name: &str) -> Result<Self> {
        let Some(hash) = name.strip_prefix(ROWS_PREFIX) else {
            let remedy = match name.split('/').next() {
                Some("jars" | "classes") => "it runs no JVM: let Spark read the mesh over WebHDFS, or use shoal run",
                _ => "name packages in spark.shoal.packages, or send files along with shoal run",
            };
            return Err(unsupported(format_args!("the artifact {name}"), remedy));
        };
        Ok(Self { hash: hash.into(), bytes: BytesMut::new(), is_intact: true })
    }

    fn add(&mut self, chunk: Option<ArtifactChunk>) -> Result<()> {
        let chunk = chunk.ok_or_else(|| Error::invalid("an artifact lacks a chunk", ""))?;
        if self.bytes.len() + chunk.data.len() > LOCAL_BYTES_MAX {
            let what = format!("local rows may have at most {} MiB", LOCAL_BYTES_MAX >> 20);
            return Err(Error::invalid(what, "put them into a file, and read that"));
        }
        self.is_intact &= i64::from(crc32fast::hash(&chunk.data)) == chunk.crc;
        self.bytes.extend_from_slice(&chunk.data);
        Ok(())
    }

    fn finish(self, session: &Session, summaries: &mut Vec<ArtifactSummary>) -> Result<()> {
        if !self.is_intact || HEXLOWER.encode(&Sha256::digest(&self.bytes)) != self.hash {
            return Err(Error::invalid("uploaded rows do not match their checksum", "call createDataFrame again"));
        }
        if summaries.len() >= ARTIFACTS_MAX {
            return Err(Error::invalid(format!("a call may add at most {ARTIFACTS_MAX} artifacts"), ""));
        }
        // The copy has no spare capacity.
        session.add_upload(&self.hash, self.bytes.to_vec().into())?;
        summaries.push(ArtifactSummary { name: format!("{ROWS_PREFIX}{}", self.hash), is_crc_successful: true });
        Ok(())
    }
}
