//! An image for SEV-SNP runs none of the host's ACPI code. The code here only writes a letter to QEMU's debug port.

use std::io::Write;

use super::*;

/// `OperationRegion (PORT, SystemIO, 0xE9, 1)  Field (PORT, ByteAcc, ..) { MARK, 8 }  MARK = 'M'`
const MARKER: &[u8] = b"\x5b\x80PORT\x01\x0a\xe9\x01\x5b\x81\x0bPORT\x01MARK\x08\x70\x0aMMARK";

const WITH_SSDT: &str = "-acpitable sig=SSDT,rev=2,data=marker.aml";
const WITH_DSDT: &str =
    "-machine acpi=off -fw_cfg name=etc/acpi/tables,file=tables -fw_cfg name=etc/table-loader,file=loader";

/// The control is the same image with the host's tables, or the image of the program in `SYNOD_EARLIER_BIN`.
#[test]
#[ignore = "boots four emulated machines"]
fn the_image_ignores_the_tables_of_its_host() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let identity = sandbox.identity.clone();
    let stopped = sandbox.stop();
    let _lock = lock_heavy_tests();
    let dir = &stopped.dir;
    let measurement = build_with_firmware(dir);
    let earlier = std::env::var_os("SYNOD_EARLIER_BIN");
    build_image(earlier.as_ref().map_or(synod(), Path::new), &dir.join("control"));
    write_host_tables(dir);
    let node = &stopped.nodes[0];
    node.configure([("client_address", "0.0.0.0:7000".into()), ("peer_address", "0.0.0.0:7001".into())]);
    synod_in(dir, "image disk --dir node-1 --out disk --address 10.0.2.15 --prefix 24 --gateway 10.0.2.2");
    let read = |name: &str| String::from_utf8_lossy(&fs::read(dir.join(name)).unwrap_or_default()).into_owned();
    let launch = &measurement["sev_snp"]["own_tables"]["launches"][2];
    assert_eq!(launch["processors"], 4);

    for host in [WITH_SSDT, WITH_DSDT] {
        let options = format!("{host} -bios checked.fd -kernel control/vmlinuz -initrd control/initrd");
        // The kernel would wait ten seconds for each further processor in the host's tables.
        let control =
            Qemu::start(dir, &options, &format!("{} nr_cpus=4", measurement["command_line"].as_str().unwrap()));
        wait_within(EMULATION_TIME_MAX, "the control runs the marker", || read("marker").contains('M').then_some(()));
        drop(control);

        let options = format!(
            "{host} -bios image/firmware.fd -kernel image/vmlinuz -initrd image/initrd \
             -fw_cfg name=opt/org.synod/platform.key,file=platform.key \
             -drive file=disk,format=raw,if=none,id=disk -device virtio-blk-pci,drive=disk,disable-legacy=on,iommu_platform=on \
             -netdev user,id=net,restrict=on,hostfwd=tcp:{}-:7000 \
             -device virtio-net-pci,netdev=net,disable-legacy=on,iommu_platform=on,romfile=",
            node.address
        );
        let mut machine = Qemu::start(dir, &options, launch["command_line"].as_str().unwrap());
        wait_within(EMULATION_TIME_MAX, "the node runs", || {
            read("serial").contains("the node is running").then_some(())
        });
        wait_within(EMULATION_TIME_MAX, "the node accepts a write", || {
            Client::connect(&node.address, &identity).ok()?.put("/app/log/1", host).ok().filter(|put| put.status == 200)
        });
        machine.0.stdin.as_mut().unwrap().write_all(b"system_powerdown\n").unwrap();
        assert!(wait_within(EMULATION_TIME_MAX, "the machine turns off", || machine.0.try_wait().unwrap()).success());
        let log = read("serial");
        assert!(log.contains("cores=4") && log.contains("the node ended: exit status: 0"), "{log}");
        assert_eq!(read("marker"), "", "{host}");
    }
}

/// Debian's OVMF stands in for a checked firmware. Its metadata, which only SEV-SNP reads, gets a section for the kernel's digests.
fn build_with_firmware(dir: &Path) -> serde_json::Value {
    let mut firmware = fs::read("/usr/share/ovmf/OVMF.fd").expect("the package ovmf is installed");
    let metadata = firmware.windows(4).rposition(|bytes| bytes == b"ASEV").unwrap();
    firmware[metadata + 24] = 0x10;
    fs::write(dir.join("checked.fd"), &firmware).unwrap();
    let digest = synod_crypto::sha256(&[&firmware]).to_hex();
    let kernel = kernel_package().display().to_string();
    synod_in(dir, &format!("image build --json --kernel {kernel} --firmware checked.fd --firmware-sha256 {digest}"))
        .json()
}

/// The host's whole set of tables is that of the image, with the marker in its DSDT. So even the IDs are the same.
fn write_host_tables(dir: &Path) {
    fs::write(dir.join("marker.aml"), MARKER).unwrap();
    let mut tables = fs::read(dir.join("image/firmware.fd")).unwrap()[..0x1000 + 36].to_vec();
    tables.extend(MARKER);
    tables[0x1004] += u8::try_from(MARKER.len()).unwrap();
    // A version that the table in the initrd does not replace.
    tables[0x1018] = 9;
    let mut name = b"etc/acpi/tables".to_vec();
    name.resize(56, 0);
    let number = |value: usize| u32::try_from(value).unwrap().to_le_bytes().to_vec();
    // QEMU's commands for the firmware: allocate, relocate the pointers in XSDT and FADT, and compute checksums.
    let mut commands = vec![[number(1), name.clone(), number(64), vec![1]].concat()];
    for (offset, size) in [(0x124, 8), (0x12c, 8), (0x224, 4), (0x228, 4)] {
        tables[offset + 2..offset + 4].fill(0);
        commands.push([number(2), name.clone(), name.clone(), number(offset), vec![size]].concat());
    }
    for (start, size) in [(0x200, 244), (0x1000, 36 + MARKER.len())] {
        tables[start + 9] = 0;
        commands.push([number(3), name.clone(), number(start + 9), number(start), number(size)].concat());
    }
    commands.iter_mut().for_each(|command| command.resize(128, 0));
    fs::write(dir.join("tables"), tables).unwrap();
    fs::write(dir.join("loader"), commands.concat()).unwrap();
}

/// The machine of the manual's section on SEV-SNP. It loses power when this is dropped.
struct Qemu(Child);

impl Qemu {
    fn start(dir: &Path, options: &str, command_line: &str) -> Self {
        for log in ["serial", "marker"] {
            fs::write(dir.join(log), "").unwrap();
        }
        let mut qemu = synod_tools::command("qemu-system-x86_64");
        qemu.args("-nodefaults -no-reboot -display none -machine q35 -accel tcg -cpu max -smp 4 -m 1024".split(' '));
        qemu.args("-serial file:serial -debugcon file:marker -monitor stdio".split(' ')).args(options.split(' '));
        qemu.args(["-append", command_line]).current_dir(dir);
        Self(qemu.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Qemu {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
