//! Refuses JSON that would take far more memory than its text. Parsed, the seven bytes of `{"":0},` take some seven hundred.

/// The JSON has too many parts.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the JSON is too large: the gateway parses at most {OBJECTS_MAX} objects and {VALUES_MAX} values of a request")]
pub(crate) struct TooManyValues;

/// Counts the objects and values in `json`, which need not be valid.
pub(crate) fn check(json: &[u8]) -> Result<(), TooManyValues> {
    let mut objects = 0;
    let mut values = 0;
    let mut is_in_string = false;
    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => _ = bytes.next(),
            (b'{', false) => objects += 1,
            (b'[' | b',', false) => values += 1,
            _ => {}
        }
    }
    if objects > OBJECTS_MAX || values > VALUES_MAX { Err(TooManyValues) } else { Ok(()) }
}

/// The most objects in a request that a gateway parses as a whole: some 14 MB in memory. A large ABI has a few thousand.
const OBJECTS_MAX: usize = 20_000;

/// The most values in such a request: some 10 MB in memory, and twice the addresses that fit into a proposal.
const VALUES_MAX: usize = 100_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_parts_outside_of_strings_count() {
        let objects = |count| "{},".repeat(count);
        assert_eq!(check(objects(OBJECTS_MAX).as_bytes()), Ok(()));
        assert_eq!(check(objects(OBJECTS_MAX + 1).as_bytes()), Err(TooManyValues));
        assert_eq!(check(format!(r#""\"{}""#, objects(VALUES_MAX + 1)).as_bytes()), Ok(()));
        assert_eq!(check(format!(r#"["\\",{}0]"#, "0,".repeat(VALUES_MAX)).as_bytes()), Err(TooManyValues));
    }
}
