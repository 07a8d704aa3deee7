//! Prints a job, and what it waits for.

use serde_json::json;
use shoal_gateway::view::JobDetailsView;

use super::events::{Names, describe_event};
use crate::failure::Failure;
use crate::{stdout, units};

pub(super) fn show(details: &JobDetailsView, names: &Names) -> Result<(), Failure> {
    let job = &details.job;
    stdout::line(format_args!("job          {}", job.id))?;
    stdout::line(format_args!("state        {}", job.shown_state()))?;
    if let Some(error) = &job.error {
        stdout::line(format_args!("because      {}", error.message))?;
    }
    if let Some(wait) = details.waits.first() {
        stdout::line(format_args!("waits for    {}", wait.message))?;
    }
    stdout::line(format_args!("coordinator  {}", names.get(&job.coordinator)))?;
    if let Some(key) = &details.key {
        stdout::line(format_args!("key          {key}"))?;
    }
    if details.takeovers > 0 {
        stdout::line(format_args!("takeovers    {}", details.takeovers))?;
    }
    let options = [
        details.detached.then(|| "detached".to_owned()),
        (details.priority != 0).then(|| format!("priority {}", details.priority)),
        details.timeout_ms.map(|ms| format!("timeout {}", units::duration(ms))),
    ];
    let options: Vec<String> = options.into_iter().flatten().collect();
    if !options.is_empty() {
        stdout::line(format_args!("options      {}", options.join(", ")))?;
    }
    stdout::line(format_args!("submitted    {} UTC", units::time(job.submitted_ms)))?;
    stdout::line(format_args!("time         {}", units::duration(job.elapsed_ms)))?;
    if let (Some(fingerprint), Some(rows)) = (&job.fingerprint, job.rows) {
        let rows = units::counted(rows, "row", "rows");
        stdout::line(format_args!("answer       {rows}, fingerprint {fingerprint}"))?;
    }
    if let Some(until_ms) = details.kept_until_ms {
        let answer = if details.has_answer { ", with its answer" } else { "" };
        stdout::line(format_args!("kept until   {} UTC{answer}", units::time(until_ms)))?;
    }
    stdout::line(format_args!(
        "read         {} where it lay, {} from other peers; {} exchanged",
        units::bytes(job.scanned_local_bytes),
        units::bytes(job.scanned_remote_bytes),
        units::bytes(job.fetched_bytes)
    ))?;
    job.counters.iter().try_for_each(|(name, sum)| stdout::line(format_args!("counter      {name} = {sum}")))?;
    stdout::line(format_args!("query        {}\n", job.title))?;
    let stages = job.stages.iter().enumerate().map(|(number, stage)| {
        let tasks = format!("{}/{}", stage.done, stage.tasks);
        vec![number.to_string(), tasks, stage.running.to_string(), stage.reruns.to_string(), stage.title.clone()]
    });
    stdout::table(&["STAGE", "TASKS", "RUNNING", "RERUNS", "WHAT"], &stages.collect::<Vec<_>>())?;
    if !job.events.is_empty() {
        stdout::line("")?;
    }
    job.events.iter().try_for_each(|event| stdout::line(describe_event(event, names)))
}

pub(super) fn why(details: &JobDetailsView, is_json: bool) -> Result<(), Failure> {
    let JobDetailsView { job, waits, .. } = details;
    if is_json {
        return stdout::json(&json!({ "id": job.id, "state": job.state, "error": job.error, "waits": waits }));
    }
    let time = units::duration(job.elapsed_ms);
    if job.state.is_final() {
        let because = job.error.as_ref().map(|error| format!(": {}", error.message)).unwrap_or_default();
        return stdout::line(format_args!("it waits for nothing: {} after {time}{because}", job.shown_state()));
    }
    stdout::line(format_args!("{} for {time}, {} of {} tasks done", job.shown_state(), job.tasks_done(), job.tasks()))?;
    let mut last_hint = "";
    for wait in waits {
        stdout::line(format_args!("waits for {}", wait.message))?;
        if !wait.hint.is_empty() && wait.hint != last_hint {
            stdout::line(format_args!("  hint: {}", wait.hint))?;
            last_hint = &wait.hint;
        }
    }
    Ok(())
}
