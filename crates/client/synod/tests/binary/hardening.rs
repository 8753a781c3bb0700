//! The protection of the binary against memory errors in its C and assembly parts, read from its ELF headers.
//!
//! Control-flow enforcement (CET) is missing: stable Rust cannot mark its code for it.

use std::fs;

#[test]
fn no_memory_is_both_writable_and_executable() {
    let binary = fs::read(env!("CARGO_BIN_EXE_synod")).unwrap();
    assert_eq!(binary[..5], *b"\x7fELF\x02", "a 64-bit ELF file");
    assert_eq!(number(&binary, 16, 2), 3, "it can be loaded anywhere (PIE)");
    assert_eq!(check_memory(&binary), Ok(()));
}

/// The linker decides these headers, so no planted fault can change them. This test changes them in a copy of the binary.
#[test]
fn weakened_headers_are_noticed() {
    let mut binary = fs::read(env!("CARGO_BIN_EXE_synod")).unwrap();
    let flags_of = |kind| segments(&binary, kind)[0] + SEGMENT_FLAGS;
    let dynamic_flags = dynamic_entry(&binary, FLAGS).unwrap();
    let changes = [
        (flags_of(LOAD), WRITABLE | EXECUTABLE, Weakness::WritableCode),
        (flags_of(STACK), WRITABLE | EXECUTABLE, Weakness::ExecutableStack),
        (segments(&binary, READ_ONLY_AFTER_START)[0], 0, Weakness::WritableTable),
        (dynamic_flags + ENTRY_VALUE, 0, Weakness::LateBinding),
        (dynamic_flags, CHANGES_CODE, Weakness::WritableCode),
    ];
    for (at, value, weakness) in changes {
        let original = binary[at];
        binary[at] = u8::try_from(value).unwrap();
        assert_eq!(check_memory(&binary), Err(weakness));
        binary[at] = original;
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Weakness {
    WritableCode,
    ExecutableStack,
    /// The table of library functions stays writable.
    WritableTable,
    /// Addresses of library functions are resolved after the start.
    LateBinding,
}

fn check_memory(binary: &[u8]) -> Result<(), Weakness> {
    let flags = |segment: usize| number(binary, segment + SEGMENT_FLAGS, 4);
    let is_both = |segment| flags(segment) & (WRITABLE | EXECUTABLE) == WRITABLE | EXECUTABLE;
    if segments(binary, LOAD).into_iter().any(is_both) || dynamic_entry(binary, CHANGES_CODE).is_some() {
        return Err(Weakness::WritableCode);
    }
    if !matches!(segments(binary, STACK)[..], [stack] if flags(stack) & EXECUTABLE == 0) {
        return Err(Weakness::ExecutableStack);
    }
    if segments(binary, READ_ONLY_AFTER_START).len() != 1 {
        return Err(Weakness::WritableTable);
    }
    if dynamic_entry(binary, FLAGS).is_none_or(|entry| number(binary, entry + ENTRY_VALUE, 8) & BIND_NOW == 0) {
        return Err(Weakness::LateBinding);
    }
    Ok(())
}

/// The offsets of the program headers of this kind.
fn segments(binary: &[u8], kind: usize) -> Vec<usize> {
    let [at, size, count] = [(32, 8), (54, 2), (56, 2)].map(|(at, size)| number(binary, at, size));
    (0..count).map(|index| at + index * size).filter(|segment| number(binary, *segment, 4) == kind).collect()
}

/// The offset of the entry with this tag in the dynamic section.
fn dynamic_entry(binary: &[u8], tag: usize) -> Option<usize> {
    let dynamic = segments(binary, DYNAMIC)[0];
    let start = number(binary, dynamic + 8, 8);
    let size = number(binary, dynamic + 32, 8);
    (start..start + size).step_by(16).find(|entry| number(binary, *entry, 8) == tag)
}

fn number(bytes: &[u8], at: usize, size: usize) -> usize {
    bytes[at..at + size].iter().rev().fold(0, |value, byte| value << 8 | usize::from(*byte))
}

// Constants of elf.h: PT_LOAD, PT_DYNAMIC, PT_GNU_STACK, PT_GNU_RELRO, PF_X, PF_W, DT_FLAGS, DF_BIND_NOW, DT_TEXTREL.
const LOAD: usize = 1;
const DYNAMIC: usize = 2;
const STACK: usize = 0x6474_e551;
const READ_ONLY_AFTER_START: usize = 0x6474_e552;
const EXECUTABLE: usize = 1;
const WRITABLE: usize = 2;
const FLAGS: usize = 30;
const BIND_NOW: usize = 8;
const CHANGES_CODE: usize = 22;

// The offsets of `p_flags` in a program header, and of `d_val` in an entry of the dynamic section.
const SEGMENT_FLAGS: usize = 4;
const ENTRY_VALUE: usize = 8;
