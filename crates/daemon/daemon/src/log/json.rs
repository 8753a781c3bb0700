//! The log as JSON: one object on each line, with `timestamp`, `level`, `target`, `message` and `fields`.

use std::fmt;

use serde::Serialize;
use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::layer::{Context, Layer};

use crate::terminal::printable_json;

/// Passes each event to this function, as a line.
pub(super) struct JsonLayer(pub fn(&[u8]));

impl<S: Subscriber> Layer<S> for JsonLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut line = Line::new(*event.metadata().level(), event.metadata().target(), "");
        event.record(&mut line);
        self.0(line.finish().as_bytes());
    }
}

/// The line for a message that was written for a terminal. `error:` or `warning:` gives the level, and `hint:` becomes a field.
pub(super) fn of_message(text: &str) -> String {
    let text = text.trim_end();
    let (level, text) = match text.split_once(": ") {
        Some(("error", rest)) => (Level::ERROR, rest),
        Some(("warning", rest)) => (Level::WARN, rest),
        _ => (Level::INFO, text),
    };
    let (message, hint) = text.split_once("\nhint: ").map_or((text, None), |(message, hint)| (message, Some(hint)));
    let mut line = Line::new(level, "synod", &message.replace("\n  because: ", ": "));
    line.fields.extend(hint.map(|hint| ("hint".into(), hint.into())));
    line.finish()
}

/// The line for a warning with one field.
pub(super) fn of_warning(target: &str, message: &str, field: &str, value: u64) -> String {
    let mut line = Line::new(Level::WARN, target, message);
    line.fields.insert(field.into(), value.into());
    line.finish()
}

/// The present time as the text format shows it: RFC 3339, in UTC.
pub(super) fn timestamp() -> String {
    let mut text = String::new();
    SystemTime.format_time(&mut Writer::new(&mut text)).expect("a string takes any text");
    text
}

#[derive(Serialize)]
struct Line<'a> {
    timestamp: String,
    level: &'static str,
    target: &'a str,
    message: String,
    fields: Map<String, Value>,
}

impl<'a> Line<'a> {
    fn new(level: Level, target: &'a str, message: &str) -> Self {
        Self { timestamp: timestamp(), level: level.as_str(), target, message: message.into(), fields: Map::new() }
    }

    fn finish(&self) -> String {
        printable_json(&serde_json::to_string(self).expect("all keys are strings")) + "\n"
    }

    fn set(&mut self, field: &Field, value: impl Into<Value>) {
        match (field.name(), value.into()) {
            ("message", Value::String(message)) => self.message = message,
            (name, value) => drop(self.fields.insert(name.into(), value)),
        }
    }
}

impl Visit for Line<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.set(field, format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.set(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.set(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.set(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.set(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.set(field, value);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_message_becomes_one_line_with_its_level() {
        for (text, level, message, fields) in [
            ("error: a\n  because: b\nhint: c\n", "ERROR", "a: b", json!({"hint": "c"})),
            ("warning: \"a\"\nb\n", "WARN", "\"a\"\nb", json!({})),
            ("node 1: ready\n", "INFO", "node 1: ready", json!({})),
        ] {
            let line = of_message(text);
            assert_eq!(line.find('\n'), Some(line.len() - 1), "{line}");
            let line: Value = serde_json::from_str(&line).unwrap();
            assert_eq!([&line["level"], &line["message"], &line["fields"]], [&json!(level), &json!(message), &fields]);
        }
    }
}
