//! Tells the report and the logs of a job, from a mesh or from the peer in this process.

use shoal_cli::failover::Failover;
use shoal_cli::failure::Failure;
use shoal_cli::program_report::{logs_text, report_text, tell};
use shoal_cli::submission::SubmissionError;
use shoal_cli::units;
use shoal_cli::verification::tell_findings;
use shoal_gateway::ClientError;
use shoal_gateway::view::{JobView, LogView, RunReport};
use shoal_runtime::Peer;
use shoal_types::{ErrorClass, ErrorCode, JobId, ProgramLog};

/// A job that has ended, and the peer that ran it.
pub(super) enum EndedJob<'a> {
    Mesh(&'a Failover, &'a str),
    Here(&'a Peer, JobId),
}

impl EndedJob<'_> {
    /// Prints the logs if the job has failed by the fault of its programs.
    pub(super) async fn tell_logs_of_failure(
        &self,
        received: Result<JobView, SubmissionError>,
    ) -> Result<JobView, SubmissionError> {
        if let Err(SubmissionError::Peer(ClientError::Shoal(error))) = &received
            && error.class() == ErrorClass::User
        {
            let mut logs = self.logs().await;
            if matches!(error.code(), Some(ErrorCode::TaskFailed | ErrorCode::CommandNotFound)) {
                // The error names the process that failed, and has its log.
                let message = error.to_string();
                logs.retain(|log| !message.contains(&format!("{} ", log.program)));
            }
            tell(&logs_text(&logs, 0));
            if let Self::Mesh(failover, job) = self {
                tell_findings(&failover.client(), job).await;
            }
        }
        received
    }

    /// Prints the logs and the report of a job that is done.
    pub(super) async fn tell_report(&self, may_have_failed_items: bool) -> Result<RunReport, Failure> {
        let report = match self.report().await {
            Ok(report) => report,
            Err(error) if may_have_failed_items => {
                let what = format!("the job has ended, but it is not known whether items failed: {error}");
                return Err(Failure::mesh(what, "run it again, with --resume if it has an --output"));
            }
            // The job is done all the same, and its logs may still be had.
            Err(_) => {
                tell(&logs_text(&self.logs().await, 0));
                RunReport::default()
            }
        };
        if report.logs > 0 {
            tell(&logs_text(&self.logs().await, report.logs));
        }
        tell(&report_text(&report));
        Ok(report)
    }

    async fn report(&self) -> Result<RunReport, ClientError> {
        match self {
            Self::Mesh(failover, job) => failover.ask(async |client| client.run_report(job).await).await,
            Self::Here(peer, job) => Ok(peer.program_report(*job).await?.into()),
        }
    }

    /// The logs that can still be had.
    async fn logs(&self) -> Vec<ProgramLog> {
        match self {
            Self::Mesh(failover, job) => {
                let log = |view: LogView| ProgramLog { program: view.program, text: view.stderr };
                failover.client().logs(job).await.unwrap_or_default().into_iter().map(log).collect()
            }
            Self::Here(peer, job) => peer.program_logs(*job).await.into_iter().flat_map(|(_, logs)| logs).collect(),
        }
    }
}

/// Fails if a job that kept going has left items out.
pub(super) fn check_items(report: &RunReport, hint: &str) -> Result<(), Failure> {
    if report.failed == 0 {
        return Ok(());
    }
    let failed = units::counted(report.failed, "item", "items");
    Err(Failure::request(format!("{failed} failed, whose output is missing"), hint))
}
