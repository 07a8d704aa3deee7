//! `GET /metrics?member=`: this peer, or another, for Prometheus. Names and labels stay as they are:
//! dashboards and alert rules are built on them.

mod background;
mod streams;

use std::sync::Arc;

use axum::Extension;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use shoal_budget::ClientBudget;
use shoal_messages::PeerMetrics;
use shoal_runtime::Meters;
use shoal_types::{DiskState, Health, PeerCondition, ProcessUsage};

use crate::caller::AsCaller;
use crate::exposition::{self, Exposition};
use crate::query::QueryString;
use crate::reply::ErrorReply;
use crate::requests::{Operation, RequestMeters};
use crate::routes::members::MemberQuery;

pub(crate) async fn metrics(
    QueryString(query): QueryString<MemberQuery>,
    AsCaller(peer): AsCaller,
    Extension(requests): Extension<Arc<RequestMeters>>,
) -> Result<Response, ErrorReply> {
    let member = query.resolve(&peer).await?;
    let metrics = peer.metrics_of(member).await?;
    let meters = Meters::from_snapshot(&metrics.meters);
    let mut out = Exposition::default();
    mesh(&mut out, &metrics);
    storage(&mut out, &metrics.condition, &meters);
    work(&mut out, &metrics, &meters);
    background::loops(&mut out, &metrics.loops);
    if member == peer.id() {
        streams::streams(&mut out, &peer).await;
        http(&mut out, &requests);
        clients(&mut out, peer.client_budget());
        open_files(&mut out);
    }
    process(&mut out, &metrics.process);
    Ok(([(CONTENT_TYPE, exposition::CONTENT_TYPE)], out.finish()).into_response())
}

fn mesh(out: &mut Exposition, metrics: &PeerMetrics) {
    out.family("shoal_build_info", "gauge", "The version of this peer; always 1.");
    out.series("shoal_build_info", &[("version", metrics.version.as_str())], 1);
    out.family("shoal_members", "gauge", "Members of the mesh as this peer sees them, itself included.");
    for health in [Health::Alive, Health::Suspected, Health::Dead, Health::Leaving] {
        let count = metrics.members.get(health.as_str()).copied().unwrap_or(0);
        out.series("shoal_members", &[("state", health.as_str())], count);
    }
    out.gauge("shoal_layout_version", "The layout in force; 0 without one.", metrics.layout_version);
    let is_joint = metrics.is_layout_joint;
    out.gauge("shoal_layout_joint", "1 while data moves to the owners of a new layout.", u8::from(is_joint));
}

fn storage(out: &mut Exposition, condition: &PeerCondition, meters: &Meters) {
    out.gauge("shoal_stored_chunks", "Replicas of chunks on this peer's disk.", condition.chunks);
    out.gauge("shoal_stored_bytes", "Their bytes.", condition.chunk_bytes);
    out.gauge("shoal_disk_free_bytes", "Free bytes on this peer's disk.", condition.free_bytes);
    let is_fine = matches!(condition.disk, DiskState::Fine);
    out.gauge("shoal_disk_writable", "1 if the disk takes new data, 0 if it is full or broken.", u8::from(is_fine));
    out.counter("shoal_bad_replicas_total", "Replicas here that were found damaged.", condition.bad_copies);
    if let Some(scrub) = condition.last_scrub {
        let seconds = scrub.ended_ms as f64 / 1e3;
        out.gauge("shoal_last_scrub_timestamp_seconds", "When all replicas here were last verified.", seconds);
    }
    let moving = condition.moving.unwrap_or_default();
    let missing = "Replicas missing at their owners that this peer is to restore, as far as it knows.";
    out.gauge("shoal_missing_replicas", missing, moving.copies_missing);
    out.gauge("shoal_missing_bytes", "Their bytes.", moving.bytes_missing);
    let restored = "Replicas that this peer has restored at their owners.";
    out.counter("shoal_restored_replicas_total", restored, meters.restored_replicas.value());
    out.counter("shoal_restored_bytes_total", "Their bytes.", meters.restored_bytes.value());
    let read = "Reads of a chunk or a part of it, from the disk here or from another peer.";
    out.family("shoal_chunk_read_seconds", "histogram", read);
    out.durations("shoal_chunk_read_seconds", ("from", "disk"), &meters.local_reads);
    out.durations("shoal_chunk_read_seconds", ("from", "peer"), &meters.remote_reads);
}

fn work(out: &mut Exposition, metrics: &PeerMetrics, meters: &Meters) {
    let gauge = |name: &str| metrics.gauges.get(name).copied();
    if let (Some((running, slots)), Some((waiting, _))) = (gauge("running tasks"), gauge("waiting tasks")) {
        out.gauge("shoal_task_slots", "Tasks that this peer runs at once.", slots);
        out.gauge("shoal_tasks_running", "Tasks that run on this peer.", running);
        out.gauge("shoal_tasks_waiting", "Tasks that wait for a slot of this peer.", waiting);
    }
    if let Some((jobs, _)) = gauge("running jobs") {
        out.gauge("shoal_jobs_running", "Jobs that this peer coordinates now.", jobs);
    }
    out.family("shoal_job_seconds", "histogram", "Jobs that this peer coordinated, by how they ended.");
    out.durations("shoal_job_seconds", ("state", "done"), &meters.jobs_done);
    out.durations("shoal_job_seconds", ("state", "failed"), &meters.jobs_failed);
    out.durations("shoal_job_seconds", ("state", "cancelled"), &meters.jobs_cancelled);
    out.counter("shoal_tasks_total", "Tasks done in these jobs, on all peers.", meters.tasks.value());
    let reruns = "Attempts at these tasks beyond each one's first.";
    out.counter("shoal_task_reruns_total", reruns, meters.task_reruns.value());
    out.family(
        "shoal_scanned_bytes_total",
        "counter",
        "Bytes that these tasks read, where they lay or from elsewhere.",
    );
    out.series("shoal_scanned_bytes_total", &[("from", "disk")], meters.scanned_local_bytes.value());
    out.series("shoal_scanned_bytes_total", &[("from", "peer")], meters.scanned_remote_bytes.value());
    let exchanged = "Bytes of results that these tasks fetched from other peers.";
    out.counter("shoal_exchanged_bytes_total", exchanged, meters.exchanged_bytes.value());
}

fn clients(out: &mut Exposition, budget: &ClientBudget) {
    out.gauge("shoal_client_memory_bytes", "Memory that the clients of this peer hold.", budget.bytes());
    out.gauge("shoal_client_memory_limit_bytes", "The budget for that memory.", budget.bytes_max());
    out.counter("shoal_client_memory_refusals_total", "Requests that were refused for lack of it.", budget.refusals());
}

fn http(out: &mut Exposition, requests: &RequestMeters) {
    out.family("shoal_http_request_seconds", "histogram", "Requests to this gateway, until the answer began.");
    for operation in Operation::ALL {
        let durations = &requests.of(operation).durations;
        out.durations("shoal_http_request_seconds", ("operation", operation.as_str()), durations);
    }
    out.family("shoal_http_errors_total", "counter", "Requests that were refused (4xx) or failed (5xx).");
    for operation in Operation::ALL {
        let of = requests.of(operation);
        for (status, count) in [("4xx", &of.refused), ("5xx", &of.failed)] {
            let labels = [("operation", operation.as_str()), ("status", status)];
            out.series("shoal_http_errors_total", &labels, count.value());
        }
    }
}

/// What Prometheus' own clients tell of a process, where the kernel says it.
fn process(out: &mut Exposition, usage: &ProcessUsage) {
    if let Some(ms) = usage.cpu_ms {
        out.counter("process_cpu_seconds_total", "CPU time of the process.", ms as f64 / 1e3);
    }
    if let Some(bytes) = usage.resident_bytes {
        out.gauge("process_resident_memory_bytes", "Memory in use by the process.", bytes);
    }
}

fn open_files(out: &mut Exposition) {
    if let Ok(files) = std::fs::read_dir("/proc/self/fd") {
        out.gauge("process_open_fds", "Open files and sockets of the process.", files.count());
    }
}
