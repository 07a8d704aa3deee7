//! Metrics as Prometheus reads them: its text format, version 0.0.4.

use std::fmt::{Display, Write};

use shoal_runtime::Durations;

/// What the answer says that it is.
pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Writes metrics, each with all of its series together.
#[derive(Debug, Default)]
pub(crate) struct Exposition {
    text: String,
}

impl Exposition {
    /// A value of now.
    pub(crate) fn gauge(&mut self, name: &str, help: &str, value: impl Display) {
        self.family(name, "gauge", help);
        self.series(name, &[], value);
    }

    /// A count that only grows; its name ends in `_total`.
    pub(crate) fn counter(&mut self, name: &str, help: &str, value: impl Display) {
        self.family(name, "counter", help);
        self.series(name, &[], value);
    }

    /// What the series that follow are of.
    pub(crate) fn family(&mut self, name: &str, kind: &str, help: &str) {
        self.line(format_args!("# HELP {name} {help}\n# TYPE {name} {kind}"));
    }

    /// One series. No label may tell of an object, a job or a user: there is no end of those.
    pub(crate) fn series(&mut self, name: &str, labels: &[(&str, &str)], value: impl Display) {
        self.text.push_str(name);
        for (at, (label, text)) in labels.iter().enumerate() {
            let text = text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            self.text.push(if at == 0 { '{' } else { ',' });
            self.text.push_str(&format!("{label}=\"{text}\""));
        }
        self.text.push_str(if labels.is_empty() { "" } else { "}" });
        self.line(format_args!(" {value}"));
    }

    /// The series of a histogram with one label.
    pub(crate) fn durations(&mut self, name: &str, label: (&str, &str), durations: &Durations) {
        let (counts, total) = (durations.counts(), durations.total());
        let bounds = Durations::BOUNDS.iter().map(ToString::to_string).chain(["+Inf".to_owned()]);
        let mut so_far = 0;
        for (bound, count) in bounds.zip(counts) {
            so_far += count;
            self.series(&format!("{name}_bucket"), &[label, ("le", &bound)], so_far);
        }
        self.series(&format!("{name}_sum"), &[label], total);
        self.series(&format!("{name}_count"), &[label], so_far);
    }

    pub(crate) fn finish(self) -> String {
        self.text
    }

    fn line(&mut self, text: std::fmt::Arguments<'_>) {
        // Writing to a text cannot fail.
        let _ = writeln!(self.text, "{text}");
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn buckets_add_up_and_a_label_cannot_end_its_line() {
        let durations = Durations::default();
        [3, 3, 700_000_000].into_iter().for_each(|ms| durations.add(Duration::from_millis(ms)));
        let mut exposition = Exposition::default();
        exposition.family("x_seconds", "histogram", "Of a test.");
        exposition.durations("x_seconds", ("kind", "a\"b\n"), &durations);
        let text = exposition.finish();
        assert!(
            text.starts_with("# HELP x_seconds Of a test.\n# TYPE x_seconds histogram\nx_seconds_bucket"),
            "{text}"
        );
        assert!(text.contains("x_seconds_bucket{kind=\"a\\\"b\\n\",le=\"0.001\"} 0\n"), "{text}");
        assert!(text.contains(",le=\"1800\"} 2\n") && text.contains(",le=\"+Inf\"} 3\n"), "{text}");
        assert!(
            text.ends_with("x_seconds_sum{kind=\"a\\\"b\\n\"} 700000.006\nx_seconds_count{kind=\"a\\\"b\\n\"} 3\n")
        );
    }
}
