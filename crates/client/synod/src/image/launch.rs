//! The measurement that an SEV-SNP processor takes when it starts a VM: the *launch digest*.
//!
//! The processor extends the digest with each page that QEMU adds: the firmware, the pages that the firmware's metadata
//! lists, and the registers of each virtual processor. One of the pages contains digests of the kernel, the initial file
//! system and the command line. A safe firmware starts nothing else.
//!
//! Sources: SEV-SNP Firmware ABI Specification (AMD 56860), sections 8.17 and 8.18; `OvmfSevMetadata.asm` of edk2;
//! `target/i386/sev.c` of QEMU. The crate `sev` can do the same, but adds some thirty crates.

use aws_lc_rs::digest::{SHA384, digest};
use synod_types::Digest;

/// A launch digest.
pub type Launch = [u8; 48];

/// The firmware of a VM.
pub struct Firmware {
    bytes: Vec<u8>,
    /// The address of the page with the kernel's digests.
    digests_at: u64,
    /// Where processors other than the first one start.
    others_start_at: u64,
    sections: Vec<Section>,
}

/// Pages that the firmware expects.
#[derive(Clone, Copy)]
struct Section {
    address: u64,
    size: u64,
    kind: u32,
}

impl Firmware {
    /// Reads the tables at the end of an edk2 build.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        // The table ends 32 bytes before the end. Each entry ends with its size and its GUID.
        let table_end = bytes.len().checked_sub(32)?;
        let (size, guid) = entry_end(bytes, table_end)?;
        let table = bytes.get(table_end.checked_sub(size)?..table_end - ENTRY_END).filter(|_| guid == TABLE)?;
        let word = |wanted: &[u8; 16]| {
            let mut end = table.len();
            while let Some((size, guid)) = entry_end(table, end) {
                let start = end.checked_sub(size)?;
                if guid == wanted {
                    return read_u32(table, start);
                }
                end = start;
            }
            None
        };
        let metadata = bytes.len().checked_sub(word(METADATA)? as usize)?;
        // Signature, size, version, number of sections; then address, size and kind of each.
        bytes.get(metadata..)?.strip_prefix(b"ASEV")?;
        let count = read_u32(bytes, metadata + 12)?.min(SECTIONS_MAX);
        let section = |number| {
            let at = metadata + 16 + 12 * number as usize;
            let [address, size, kind] = [0, 4, 8].map(|offset| read_u32(bytes, at + offset));
            Some(Section { address: address?.into(), size: size?.into(), kind: kind? })
        };
        let sections: Vec<_> = (0..count).map(section).collect::<Option<_>>()?;
        // Firmware without this section starts any kernel. Firmware with it may do so too.
        sections.iter().find(|section| section.kind == KERNEL_DIGESTS)?;
        let (digests_at, others_start_at) = (word(DIGESTS)?.into(), word(RESET)?.into());
        bytes.len().is_multiple_of(PAGE).then(|| Self { bytes: bytes.to_vec(), digests_at, others_start_at, sections })
    }

    /// The same firmware after these pages. Its addresses count from its end, so they stay.
    pub fn after(&self, pages: &[u8]) -> Self {
        Self { bytes: [pages, &self.bytes].concat(), sections: self.sections.clone(), ..*self }
    }

    /// The file.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The SHA-256 digest of the file.
    pub fn sha256(&self) -> Digest {
        synod_crypto::sha256(&[&self.bytes])
    }

    /// The launch digest of a VM with this many virtual processors of the model EPYC-v4. `digests` are the SHA-256 digests
    /// of the kernel, the initial file system, and the command line with a final zero.
    pub fn launch(&self, digests: [[u8; 32]; 3], processors: u32) -> Launch {
        let mut launch = [0; 48];
        let start = (1 << 32) - self.bytes.len() as u64;
        for (page, at) in self.bytes.chunks(PAGE).zip((start..).step_by(PAGE)) {
            extend(&mut launch, NORMAL, at, &sha384(page));
        }
        for Section { address, size, kind } in &self.sections {
            let pages = (*address..address + size).step_by(PAGE);
            match *kind {
                SECRETS => extend(&mut launch, PAGE_SECRETS, *address, &[0; 48]),
                CPUID => extend(&mut launch, PAGE_CPUID, *address, &[0; 48]),
                KERNEL_DIGESTS => {
                    extend(&mut launch, NORMAL, *address, &sha384(&digests_page(self.digests_at, digests)));
                }
                _ => pages.for_each(|at| extend(&mut launch, ZERO, at, &[0; 48])),
            }
        }
        for processor in 0..processors {
            let start = if processor == 0 { FIRST_STARTS_AT } else { self.others_start_at };
            extend(&mut launch, REGISTERS, REGISTERS_AT, &sha384(&registers(start)));
        }
        launch
    }
}

/// Extends the digest with a page: `PAGE_INFO` of the specification.
fn extend(launch: &mut Launch, kind: u8, address: u64, content: &Launch) {
    let size_and_kind = [0x70, 0, kind, 0, 0, 0, 0, 0];
    *launch = sha384(&[&launch[..], content, &size_and_kind, &address.to_le_bytes()].concat());
}

/// The page with the digests of kernel, initial file system and command line, as QEMU writes it.
fn digests_page(address: u64, [kernel, initrd, command_line]: [[u8; 32]; 3]) -> Vec<u8> {
    let mut page = vec![0; address as usize % PAGE];
    page.extend(DIGESTS_TABLE);
    page.extend(168_u16.to_le_bytes());
    for (guid, digest) in [(COMMAND_LINE, command_line), (INITRD, initrd), (KERNEL, kernel)] {
        page.extend(guid);
        page.extend(50_u16.to_le_bytes());
        page.extend(digest);
    }
    page.resize(PAGE, 0);
    page
}

/// The registers of a virtual processor that starts at `start`: AMD64 Architecture Programmer's Manual, volume 2, table
/// B-4, with the values of QEMU and KVM.
fn registers(start: u64) -> Vec<u8> {
    let mut page = vec![0; PAGE];
    // Selector, attributes, limit and base, for ES, CS, SS, DS, FS, GS, GDTR, LDTR, IDTR and TR.
    let attributes: [u16; 10] = [0x93, 0x9b, 0x93, 0x93, 0x93, 0x93, 0, 0x82, 0, 0x8b];
    for (segment, attributes) in page.chunks_mut(16).zip(attributes) {
        segment[2..4].copy_from_slice(&attributes.to_le_bytes());
        segment[4..8].copy_from_slice(&0xffff_u32.to_le_bytes());
    }
    for (at, value) in [
        (0x10, 0xffff_009b_f000), // CS again, with its selector
        (0x18, start & 0xffff_0000),
        (0xd0, 0x1000),                 // EFER
        (0x148, 0x40),                  // CR4
        (0x158, 0x10),                  // CR0
        (0x160, 0x400),                 // DR7
        (0x168, 0xffff_0ff0),           // DR6
        (0x170, 2),                     // RFLAGS
        (0x178, start & 0xffff),        // RIP
        (0x268, 0x0007_0406_0007_0406), // PAT
        (0x310, 0x0080_0f12),           // RDX: the model
        (0x3b0, 1),                     // features: SNP
        (0x3e8, 1),                     // XCR0
        (0x408, 0x1f80),                // MXCSR
        (0x410, 0x37f),                 // x87 control word
    ] {
        page[at..at + 8].copy_from_slice(&u64::to_le_bytes(value));
    }
    page
}

/// The size and the GUID at the end of a table's entry.
fn entry_end(table: &[u8], end: usize) -> Option<(usize, &[u8])> {
    let (size, guid) = table.get(end.checked_sub(ENTRY_END)?..end)?.split_at(2);
    let size = usize::from(u16::from_le_bytes(size.try_into().ok()?));
    (size >= ENTRY_END).then_some((size, guid))
}

fn read_u32(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn sha384(bytes: &[u8]) -> Launch {
    digest(&SHA384, bytes).as_ref().try_into().expect("SHA-384 gives 48 bytes")
}

/// The processor model of [`Firmware::launch`], for QEMU's option -cpu.
pub const PROCESSOR: &str = "EPYC-v4";

const PAGE: usize = 4_096;
const ENTRY_END: usize = 18;
/// edk2 lists fewer than ten.
const SECTIONS_MAX: u32 = 100;

// Kinds of pages in the specification.
const NORMAL: u8 = 1;
const REGISTERS: u8 = 2;
const ZERO: u8 = 3;
const PAGE_SECRETS: u8 = 5;
const PAGE_CPUID: u8 = 6;
/// The address of all pages with registers.
const REGISTERS_AT: u64 = 0xffff_ffff_f000;
const FIRST_STARTS_AT: u64 = 0xffff_fff0;

// Kinds of sections in edk2. The others are zero.
const SECRETS: u32 = 2;
const CPUID: u32 = 3;
const KERNEL_DIGESTS: u32 = 0x10;

// GUIDs of edk2 and QEMU, in their byte order in memory.
const TABLE: &[u8; 16] = b"\xde\x82\xb5\x96\xb2\x1f\xf7\x45\xba\xea\xa3\x66\xc5\x5a\x08\x2d";
const DIGESTS: &[u8; 16] = b"\x1f\x37\x55\x72\x3b\x3a\x04\x4b\x92\x7b\x1d\xa6\xef\xa8\xd4\x54";
const RESET: &[u8; 16] = b"\xde\x71\xf7\x00\x7e\x1a\xcb\x4f\x89\x0e\x68\xc7\x7e\x2f\xb4\x4e";
const METADATA: &[u8; 16] = b"\x66\x65\x88\xdc\x4a\x98\x98\x47\xa7\x5e\x55\x85\xa7\xbf\x67\xcc";
const DIGESTS_TABLE: &[u8; 16] = b"\x06\xd6\x38\x94\x22\x4f\xc9\x4c\xb4\x79\xa7\x93\xd4\x11\xfd\x21";
const KERNEL: &[u8; 16] = b"\x37\x94\xe7\x4d\xd2\xab\x7f\x42\xb8\x35\xd5\xb1\x72\xd2\x04\x5b";
const INITRD: &[u8; 16] = b"\x31\xf7\xba\x44\x2f\x3a\xd7\x4b\x9a\xf1\x41\xe2\x91\x69\x78\x1d";
const COMMAND_LINE: &[u8; 16] = b"\xd8\x2d\xd0\x97\x20\xbd\x94\x4c\xaa\x78\xe7\x71\x4d\x36\xab\x2a";

#[cfg(test)]
mod tests {
    use super::*;

    /// Address, size and kind of the sections, as edk2 lists them.
    const SECTIONS: [[u32; 3]; 6] = [
        [0x80_0000, 0x9000, 1],
        [0x80_a000, 0x3000, 1],
        [0x80_d000, 0x1000, SECRETS],
        [0x80_e000, 0x1000, CPUID],
        [0x80_f000, 0x1000, 4],
        [0x81_0000, 0x1000, KERNEL_DIGESTS],
    ];

    /// Two pages with the sections at their start and the table at their end.
    fn firmware(sections: &[[u32; 3]]) -> Vec<u8> {
        let words = |words: &[u32]| words.iter().flat_map(|word| word.to_le_bytes()).collect::<Vec<_>>();
        let entry_end = |size: usize, guid: &[u8; 16]| [&(size as u16).to_le_bytes()[..], guid].concat();
        let entry = |value: &[u32], guid| [words(value), entry_end(4 * value.len() + ENTRY_END, guid)].concat();
        let table =
            [entry(&[0x81_0c00, 0x400], DIGESTS), entry(&[0x2000], METADATA), entry(&[0x80_b004], RESET)].concat();
        let table_end = entry_end(table.len() + ENTRY_END, TABLE);

        let count = sections.len() as u32;
        let mut bytes = [&b"ASEV"[..], &words(&[16 + 12 * count, 1, count]), &words(sections.as_flattened())].concat();
        bytes.resize(2 * PAGE - 32 - table_end.len() - table.len(), 0);
        [bytes, table, table_end, vec![0; 32]].concat()
    }

    /// The program is sev-snp-measure 0.0.13, with the processor EPYC-v4. The kernel and the initial file system are empty.
    #[test]
    fn digests_equal_those_of_another_program() {
        let firmware = firmware(&SECTIONS);
        let firmware = Firmware::parse(&firmware).unwrap();
        let sha256 = |content: &[u8]| synod_crypto::sha256(&[content]).0;
        for (command_line, processors, expected) in [
            (
                "console=ttyS0 loglevel=7",
                1,
                "9239e44c09d01a4633c59bbf5dfbe71ac657ec818e615cb6c29582669d2ef88ff78bcaf687e36a45d1e695aa67c78456",
            ),
            ("", 4, "c0638647eb7b8434a4a29b3776ed4508069e2164bd66b3aa98e8d3a4d92465a22bc8089c843e914436b8b3e868cd92ce"),
        ] {
            let command_line = sha256(format!("{command_line}\0").as_bytes());
            let launch = firmware.launch([sha256(b""), sha256(b""), command_line], processors);
            let text: String = launch.iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(text, expected);
        }
    }

    #[test]
    fn other_firmware_is_refused() {
        let whole = firmware(&SECTIONS);
        assert!(Firmware::parse(&whole[1..]).is_none());
        assert!(Firmware::parse(&[0; 4_096]).is_none() && Firmware::parse(b"").is_none());
        assert!(Firmware::parse(&firmware(&SECTIONS[..5])).is_none(), "it lacks the kernel's digests");
    }
}
