//! The metrics of sources, materialized views and sinks. Every peer reports all of them.

use std::time::Duration;

use shoal_runtime::{LiveReport, Peer};
use shoal_types::{LiveKind, LiveStatus};

use crate::exposition::Exposition;

/// Their state needs a quorum. Without one the other metrics matter most, so they do not wait longer.
const STATE_TIME_MAX: Duration = Duration::from_secs(2);

pub(super) async fn streams(out: &mut Exposition, peer: &Peer) {
    let Ok(Ok(streams)) = tokio::time::timeout(STATE_TIME_MAX, peer.monitored_live_reports()).await else { return };
    let mut family = |name: &'static str, kind, help, value: fn(&LiveReport) -> Option<f64>| {
        out.family(name, kind, help);
        for stream in &streams {
            if let Some(value) = value(stream) {
                out.series(
                    name,
                    &[("name", stream.status.name.as_str()), ("kind", stream.status.kind.as_str())],
                    value,
                );
            }
        }
    };
    family("shoal_stream_rows", "gauge", "Rows that it keeps; of a sink, those delivered.", |it| {
        Some(it.status.rows as f64)
    });
    family("shoal_stream_bytes", "gauge", "Their bytes.", |it| Some(it.status.bytes as f64));
    family("shoal_stream_behind_rows", "gauge", "Rows, records or files that wait for it.", |it| {
        can_lag(&it.status).then_some(it.status.behind_rows as f64)
    });
    family("shoal_stream_lag_seconds", "gauge", "About how long the oldest of them has waited.", |it| {
        can_lag(&it.status).then_some(it.status.lag_ms as f64 / 1e3)
    });
    family("shoal_stream_retained_bytes", "gauge", "The log that a database keeps for a source's slot.", |it| {
        it.retained_bytes.map(|bytes| bytes as f64)
    });
    family("shoal_stream_set_aside_total", "counter", "Records that a connector has set aside.", |it| {
        (it.status.kind == LiveKind::Source && can_lag(&it.status)).then_some(it.set_aside as f64)
    });
    family("shoal_stream_watermark_timestamp_seconds", "gauge", "Its watermark.", |it| {
        it.status.watermark_us.map(|us| us as f64 / 1e6)
    });
    family("shoal_stream_late_rows_total", "counter", "Rows that came after their window had closed.", |it| {
        (it.status.kind == LiveKind::View).then_some(it.status.late_rows as f64)
    });
    family("shoal_stream_waiting", "gauge", "1 while an input holds it up: shoal stat NAME says which.", |it| {
        Some(f64::from(u8::from(it.waits_for.is_some())))
    });
    family("shoal_stream_failing", "gauge", "1 while an error holds it up: shoal stat NAME says which.", |it| {
        Some(f64::from(u8::from(it.status.error.is_some())))
    });
}

fn can_lag(stream: &LiveStatus) -> bool {
    stream.kind != LiveKind::Source || stream.connector.is_some()
}
