//! The names of the files with payloads.

pub fn file_name(id: u64) -> String {
    format!("{id}.sealed")
}

pub fn id_in(file_name: &str) -> Option<u64> {
    file_name.strip_suffix(".sealed")?.parse().ok()
}
