//! A writer for Ethereum's JSON, in which most values are hexadecimal strings.

use std::fmt::Write as _;

use alloy_primitives::U256;

use crate::formats::hex;

/// The most bytes of an answer: what geth gives for a batch.
pub(super) const ANSWER_BYTES_MAX: usize = 25_000_000;

/// A JSON text that is being written.
#[derive(Debug, Default)]
pub(crate) struct Json(String);

impl Json {
    /// The text.
    pub(crate) fn finish(self) -> String {
        self.0
    }

    /// The size so far.
    pub(crate) const fn size(&self) -> usize {
        self.0.len()
    }

    /// Writes an object. Returns the result of `members`.
    pub(crate) fn object<R>(&mut self, members: impl FnOnce(&mut Self) -> R) -> R {
        self.enclosed('{', '}', members)
    }

    /// Writes an array.
    pub(crate) fn array<T>(&mut self, items: impl IntoIterator<Item = T>, mut item: impl FnMut(&mut Self, T)) {
        self.list(|json| items.into_iter().for_each(|value| item(json, value)));
    }

    /// Writes an array with all values that `items` writes, and returns its result.
    pub(crate) fn list<R>(&mut self, items: impl FnOnce(&mut Self) -> R) -> R {
        self.enclosed('[', ']', items)
    }

    /// Writes the name of a member; its value comes next.
    pub(crate) fn name(&mut self, name: &str) -> &mut Self {
        self.separate();
        self.0.push('"');
        self.0.push_str(name);
        self.0.push_str("\":");
        self
    }

    /// Writes a value that is JSON already.
    pub(crate) fn raw(&mut self, json: &str) {
        self.separate();
        self.0.push_str(json);
    }

    /// Writes `null`.
    pub(crate) fn null(&mut self) {
        self.raw("null");
    }

    /// Writes a text that needs no escapes.
    pub(crate) fn text(&mut self, text: &str) {
        self.quoted(|out| out.push_str(text));
    }

    /// Writes any value, unless the text would then exceed `size_max` bytes.
    pub(crate) fn serialized(&mut self, value: &impl serde::Serialize, size_max: usize) -> Option<()> {
        let mut out = Bounded { bytes: Vec::new(), size_max: size_max.saturating_sub(self.size()) };
        serde_json::to_writer(&mut out, value).ok()?;
        self.raw(std::str::from_utf8(&out.bytes).ok()?);
        Some(())
    }

    /// Writes a text with escapes.
    pub(crate) fn escaped(&mut self, text: &str) {
        self.raw(&serde_json::Value::from(text).to_string());
    }

    /// Writes a quantity.
    pub(crate) fn quantity(&mut self, number: u64) {
        self.quoted(|out| write!(out, "{number:#x}").expect("a string takes what it is given"));
    }

    /// Writes a quantity of up to 256 bits.
    pub(crate) fn quantity256(&mut self, number: U256) {
        self.quoted(|out| hex::put_quantity(out, number));
    }

    /// Writes data.
    pub(crate) fn data(&mut self, data: &[u8]) {
        self.quoted(|out| hex::put_data(out, data));
    }

    /// Writes a value with `write`, or `null`.
    pub(crate) fn or_null<T>(&mut self, value: Option<T>, write: impl FnOnce(&mut Self, T)) {
        match value {
            Some(value) => write(self, value),
            None => self.null(),
        }
    }

    /// Writes data or `null`.
    pub(crate) fn data_or_null(&mut self, data: Option<impl AsRef<[u8]>>) {
        self.or_null(data, |json, data| json.data(data.as_ref()));
    }

    fn quoted(&mut self, content: impl FnOnce(&mut String)) {
        self.separate();
        self.0.push('"');
        content(&mut self.0);
        self.0.push('"');
    }

    fn enclosed<R>(&mut self, open: char, close: char, content: impl FnOnce(&mut Self) -> R) -> R {
        self.separate();
        self.0.push(open);
        let result = content(self);
        self.0.push(close);
        result
    }

    /// Writes a comma where one belongs: not at the start of anything, not between name and value.
    fn separate(&mut self) {
        if !matches!(self.0.as_bytes().last(), None | Some(b'{' | b'[' | b':')) {
            self.0.push(',');
        }
    }
}

struct Bounded {
    bytes: Vec<u8>,
    size_max: usize,
}

impl std::io::Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let taken = &bytes[..bytes.len().min(self.size_max - self.bytes.len())];
        self.bytes.extend_from_slice(taken);
        Ok(taken.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Whether `json` already exceeds the maximum size of a response.
pub(super) const fn is_too_large(json: &Json) -> bool {
    json.size() > ANSWER_BYTES_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_valid_json() {
        let mut json = Json::default();
        json.object(|json| {
            json.name("number").quantity(16);
            json.name("word").quantity256(U256::MAX);
            json.name("list").array([1u64, 2], |json, item| json.object(|json| json.name("item").quantity(item)));
            json.name("empty").array([(); 0], |_, ()| {});
            json.name("none").null();
            json.name("data").data(&[0, 255]);
            json.name("text").text("a");
        });
        let text = json.finish();
        let value: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(value["number"], "0x10");
        assert_eq!(value["list"][1]["item"], "0x2");
        assert_eq!(value["data"], "0x00ff");
        assert_eq!(value["word"].as_str().unwrap().len(), 66);
        assert!(value["empty"].as_array().unwrap().is_empty() && value["none"].is_null());
    }
}
