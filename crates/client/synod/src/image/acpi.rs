//! The ACPI tables of a VM under SEV-SNP, which does not measure those of the host.
//!
//! The kernel runs the code in ACPI tables, and uses the addresses in them. So the image brings all tables itself:
//!
//! - The static tables precede the firmware, which the processor measures. The command line makes the kernel use only these.
//! - Their DSDT is empty, and the one in the initrd replaces it. A host can cancel `memmap=` by filling the memory map. The kernel
//!   would then read a DSDT in the firmware through a shared mapping, whereas it reads the other tables earlier, as private memory.
//!
//! The machine is QEMU's q35. The layouts are those of the ACPI specification 6.5, sections 5.2, 6.4 and 20.

/// Where the kernel looks for a table in the initrd.
pub const DSDT_FILE: &str = "/kernel/firmware/acpi/dsdt.aml";

/// The options without which a kernel silently ignores `acpi_rsdp=` or [`DSDT_FILE`].
pub const KERNEL_OPTIONS: [&str; 2] = ["CONFIG_KEXEC=y", "CONFIG_ACPI_TABLE_UPGRADE=y"];

/// The static tables, at their place in memory.
pub struct StaticTables {
    address: u32,
}

impl StaticTables {
    /// The tables in front of a firmware with this size. QEMU places the file so that it ends at 4 GiB.
    pub fn before(firmware_size: usize) -> Self {
        let size = u32::try_from(firmware_size + AREA_SIZE).expect("firmware files are limited to far less");
        Self { address: size.wrapping_neg() }
    }

    /// The words for the kernel's command line. The DSDT names no ranges for PCI, because they depend on the size of the memory.
    pub fn kernel_options(&self, processors: u32) -> String {
        let address = self.address;
        format!("pci=nocrs acpi_rsdp={address:#x} memmap=64K#{address:#x} nr_cpus={processors}")
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let entries = [FADT, MADT].map(|offset| u64::from(self.address + offset).to_le_bytes());
        let mut area = vec![0; AREA_SIZE];
        for (offset, content) in [
            (0, self.root_pointer()),
            // It holds the global lock, without which the driver of fw_cfg crashes the kernel.
            (FACS, [*b"FACS", 64_u32.to_le_bytes()].concat()),
            (XSDT, table(b"XSDT", 1, 1, entries.as_flattened())),
            (FADT, self.fixed_hardware()),
            (MADT, interrupt_controllers()),
            (DSDT, table(b"DSDT", 2, 1, &[])),
        ] {
            put(&mut area, offset as usize, &content);
        }
        area
    }

    /// The RSDP.
    fn root_pointer(&self) -> Vec<u8> {
        let mut pointer = vec![0; 36];
        put(&mut pointer, 0, b"RSD PTR ");
        put(&mut pointer, 9, MAKER);
        put(&mut pointer, 15, &[2]); // the revision
        put(&mut pointer, 20, &36_u32.to_le_bytes());
        put(&mut pointer, 24, &(self.address + XSDT).to_le_bytes());
        pointer[8] = checksum(&pointer[..20]);
        pointer[32] = checksum(&pointer);
        pointer
    }

    /// The FADT, with the I/O ports that OVMF assigns.
    fn fixed_hardware(&self) -> Vec<u8> {
        let mut fields = vec![0; 244];
        put(&mut fields, 36, &(self.address + FACS).to_le_bytes());
        put(&mut fields, 40, &(self.address + DSDT).to_le_bytes());
        put(&mut fields, 46, &[POWER_INTERRUPT]);
        put(&mut fields, 56, &0x600_u32.to_le_bytes()); // PM1 events
        put(&mut fields, 64, &0x604_u32.to_le_bytes()); // PM1 control
        put(&mut fields, 76, &0x608_u32.to_le_bytes()); // the timer
        put(&mut fields, 88, &[4, 2, 0, 4]); // the sizes of these registers
        put(&mut fields, 108, &[0x32]); // the century in the real-time clock
        put(&mut fields, 112, &0x421_u32.to_le_bytes()); // WBINVD works, no sleep button, a reset register
        put(&mut fields, 116, &[1, 8]); // that register is an I/O port of 8 bits
        put(&mut fields, 120, &0xcf9_u64.to_le_bytes());
        put(&mut fields, 128, &[0x0f]); // its value for a reset
        table(b"FACP", 3, 1, &fields[HEADER_SIZE..])
    }
}

/// The MADT. Each entry begins with its type and size.
fn interrupt_controllers() -> Vec<u8> {
    // The address of the local APICs, and the flag that there is a PIC too.
    let mut body = [0xfee0_0000, 1].map(u32::to_le_bytes).concat();
    for processor in 0..PROCESSORS {
        body.extend([0, 8, processor, processor, 1, 0, 0, 0]);
    }
    // The I/O APIC, with its address and its first interrupt.
    body.extend([[1, 12, 0, 0], 0xfec0_0000_u32.to_le_bytes(), [0; 4]].concat());
    // The timer is on pin 2.
    body.extend([2, 10, 0, 0, 2, 0, 0, 0, 0, 0]);
    // This interrupt is level-triggered and active high.
    body.extend([2, 10, 0, POWER_INTERRUPT, POWER_INTERRUPT, 0, 0, 0, 0x0d, 0]);
    table(b"APIC", 1, 1, &body)
}

/// The DSDT for the initrd: power-off, the PCI bus and QEMU's fw_cfg. It has no methods and no regions.
pub fn dsdt() -> Vec<u8> {
    // Package { 0, 0 }
    let power_off = name(b"_S5_", &sized(&[0x12], &[2, 0, 0]));
    // EisaId ("PNP0A03"), with the buses 0 to 255.
    let buses = [0x88, 13, 0, 2, 0x0c, 0, 0, 0, 0, 0, 255, 0, 0, 0, 0, 1];
    let pci = device(b"PCI0", &[0x0c, 0x41, 0xd0, 0x0a, 0x03], &buses);
    // Twelve I/O ports from 0x510.
    let fw_cfg = device(b"FWCF", b"\x0dQEMU0002\0", &[0x47, 1, 0x10, 0x05, 0x10, 0x05, 1, 12]);
    // The kernel prefers it to a table with the same IDs and a lower version.
    table(b"DSDT", 2, 2, &[power_off, pci, fw_cfg].concat())
}

/// A device on the system bus, with one resource.
fn device(label: &[u8; 4], hardware_id: &[u8], resource: &[u8]) -> Vec<u8> {
    const END_TAG: [u8; 2] = [0x79, 0];
    let size = u8::try_from(resource.len() + END_TAG.len()).expect("a resource is short");
    let buffer = sized(&[0x11], &[&[0x0a, size], resource, &END_TAG].concat());
    sized(&[0x5b, 0x82], &[&b"\\._SB_"[..], label, &name(b"_HID", hardware_id), &name(b"_CRS", &buffer)].concat())
}

fn name(label: &[u8; 4], value: &[u8]) -> Vec<u8> {
    [&[0x08][..], label, value].concat()
}

/// An opcode with its `PkgLength`.
fn sized(opcode: &[u8], content: &[u8]) -> Vec<u8> {
    let size = u8::try_from(1 + content.len()).unwrap_or(u8::MAX);
    assert!(size < 64, "a larger size takes more than a byte");
    [opcode, &[size], content].concat()
}

/// A table in this `revision` of its format, and this `version` of its content.
fn table(signature: &[u8; 4], revision: u8, version: u32, body: &[u8]) -> Vec<u8> {
    let size = u32::try_from(HEADER_SIZE + body.len()).expect("tables are small");
    let mut table = [&signature[..], &size.to_le_bytes(), &[revision, 0], MAKER, b"TABLES  "].concat();
    table.extend([version.to_le_bytes(), *b"SYND", 1_u32.to_le_bytes()].concat());
    table.extend(body);
    table[9] = checksum(&table);
    table
}

/// The byte with which the sum becomes zero.
fn checksum(bytes: &[u8]) -> u8 {
    bytes.iter().fold(0, |sum, byte| sum.wrapping_sub(*byte))
}

fn put(bytes: &mut [u8], offset: usize, value: &[u8]) {
    bytes[offset..][..value.len()].copy_from_slice(value);
}

/// QEMU needs a firmware whose size is a multiple of this.
const AREA_SIZE: usize = 64 << 10;
const HEADER_SIZE: usize = 36;
const MAKER: &[u8] = b"SYNOD ";
const POWER_INTERRUPT: u8 = 9;
/// The command line says how many of them exist.
const PROCESSORS: u8 = 64;

// The offsets of the tables.
const FACS: u32 = 0x40;
const XSDT: u32 = 0x100;
const FADT: u32 = 0x200;
const MADT: u32 = 0x400;
const DSDT: u32 = 0x1000;
