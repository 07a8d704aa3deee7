//! A Rust job, which version 1 describes by lines in the name of a front end.
//!
//! ```text
//!   task:NAME@VERSION [ \n prefer|only { \n BUILD } | \n shipped \n JSON ]
//! ```

use std::collections::BTreeSet;

use bytes::Bytes;
use shoal_types::{BuildRule, RustJob};

/// Returns `None` for the front end of a query.
pub(super) fn upgrade(front_end: &str, request: &Bytes, title: &str) -> Option<RustJob> {
    let mut lines = front_end.split('\n');
    let (task, version) = lines.next()?.strip_prefix("task:")?.rsplit_once('@')?;
    let builds = match lines.next() {
        None => BuildRule::ONE,
        Some("prefer") => BuildRule::Prefer(lines.map(str::to_owned).collect()),
        Some("shipped") => {
            // No peer runs a shipment that cannot be read.
            let shipment = lines.next().and_then(|json| serde_json::from_str(json).ok());
            shipment.map_or(BuildRule::Only(BTreeSet::new()), BuildRule::Shipped)
        }
        Some(_) => BuildRule::Only(lines.map(str::to_owned).collect()),
    };
    Some(RustJob {
        title: title.to_owned(),
        task: task.to_owned(),
        version: version.parse().ok()?,
        builds,
        request: request.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_a_front_end_become_fields() {
        let read = |front_end| upgrade(front_end, &Bytes::new(), "").map(|job| (job.task, job.version, job.builds));
        let only = BuildRule::Only(["only".to_owned(), "x@1".to_owned()].into());
        assert_eq!(read("task:a@2@7"), Some(("a@2".into(), 7, BuildRule::ONE)));
        assert_eq!(read("task:a@1\nprefer"), Some(("a".into(), 1, BuildRule::ONE)));
        assert_eq!(read("task:a@1\nonly\nonly\nx@1"), Some(("a".into(), 1, only)));
        let json = r#"{"id":"9c","program":"p","built_ms":1,"executables":[],"registry":2,"limits":{}}"#;
        let shipped = upgrade(&format!("task:a@1\nshipped\n{json}"), &Bytes::new(), "").unwrap();
        assert_eq!(shipped.builds.shipment().unwrap().id, "9c");
        assert_eq!(read("sql-script"), None);
    }
}
