//! Reads what a program or library for x86-64 needs at its start. The layouts are those of elf(5).

/// What the dynamic section of a file says.
#[derive(Debug, Default)]
pub struct Linkage {
    /// The names of the libraries that it loads.
    pub needed: Vec<String>,
    /// The versions of glibc's symbols that it uses or defines.
    pub glibc_versions: Vec<String>,
}

impl Linkage {
    /// `None` if the file is malformed, or for another processor.
    pub fn read(file: &[u8]) -> Option<Self> {
        if !file.starts_with(b"\x7fELF\x02\x01") || number(file, 0x12, 2)? != X86_64 {
            return None;
        }
        let (headers, _) = file.get(number(file, 0x28, 8)?..)?.as_chunks::<SECTION_HEADER_SIZE>();
        let headers: Vec<_> = headers.iter().map(|header| &header[..]).take(number(file, 0x3c, 2)?).collect();
        let content = |header: &[u8]| file.get(number(header, 0x18, 8)?..)?.get(..number(header, 0x20, 8)?);
        let Some(dynamic) = headers.iter().find(|header| number(header, 4, 4) == Some(DYNAMIC_SECTION)) else {
            return Some(Self::default());
        };
        let strings = content(headers.get(number(dynamic, 0x28, 4)?)?)?;
        let mut needed = Vec::new();
        let (entries, _) = content(dynamic)?.as_chunks::<16>();
        for entry in entries.iter().filter(|entry| number(*entry, 0, 8) == Some(NEEDED_ENTRY)) {
            needed.push(texts(strings.get(number(entry, 8, 8)?..)?).next()?);
        }
        Some(Self { needed, glibc_versions: texts(strings).filter(|text| text.starts_with("GLIBC_2")).collect() })
    }
}

fn texts(table: &[u8]) -> impl Iterator<Item = String> {
    table.split(|byte| *byte == 0).map(|text| String::from_utf8_lossy(text).into_owned())
}

/// A little-endian number.
fn number(bytes: &[u8], offset: usize, size: usize) -> Option<usize> {
    Some(bytes.get(offset..offset + size)?.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
}

const X86_64: usize = 62;
const SECTION_HEADER_SIZE: usize = 64;
const DYNAMIC_SECTION: usize = 6;
const NEEDED_ENTRY: usize = 1;
