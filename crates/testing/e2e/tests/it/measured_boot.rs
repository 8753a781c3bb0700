//! The boot disk: other tools read its formats, and OVMF and swtpm measure what `synod image build` predicts.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use memchr::memmem;
use serde_json::Value;
use synod_attest::boot::{Bank, BootRefused, Digests, ImageDigests, Pcrs, gpt_event};
use synod_daemon::vm::steps::STARTED;
use synod_e2e::{Finished, lock_heavy_tests, synod, wait_within};
use tempfile::TempDir;

#[test]
#[ignore = "builds three images and compares disks of 1 GiB"]
fn disks_are_reproducible_and_valid_for_other_tools() {
    let [image, again] = [(); 2].map(|()| Image::build(&["--cloud", "azure,gcp,aws"]));
    let folder = image.folder.path();
    tool(folder, &format!("diff --recursive . {}", again.folder.path().display()));
    for disk in ["boot.raw", "aws.raw"] {
        let verdict = tool(folder, &format!("sgdisk --verify {disk}"));
        assert!(verdict.trim_start().starts_with("No problems found"), "{verdict}");
        tool(folder, &format!("mcopy -n -i {disk}@@1M ::EFI/BOOT/BOOTX64.EFI copy.efi"));
        tool(folder, "cmp copy.efi synod.efi");
    }
    fs::write(folder.join("partition"), &image.disk[MIB..image.disk.len() - MIB]).expect("a file can be written");
    assert_eq!(tool(folder, "fsck.fat -n partition").lines().count(), 2, "only the version and the summary");
    assert!(tool(folder, "qemu-img info -f vpc azure.vhd").contains("(1073741824 bytes)"));
    tool(folder, "qemu-img compare -f vpc -F raw azure.vhd aws.raw");
    assert_eq!(tool(folder, "tar -xvzf gcp.tar.gz"), "disk.raw\n");
    tool(folder, "cmp disk.raw aws.raw");
    tool(folder, "qemu-img convert -O vpc -o subformat=fixed,force_size disk.raw converted.vhd");
    assert!(tool(folder, "qemu-img info -f vpc converted.vhd").contains("(1073741824 bytes)"));

    assert!(build(folder, &[]).succeeded().json().get("boot_disk").is_none());
    assert!(!folder.join("azure.vhd").exists(), "the files of the earlier image are gone");
    fs::write(folder.join("aws.raw"), "a user's file").expect("a file can be written");
    assert!(build(folder, &["--cloud", "aws"]).stderr.contains("belongs to no image"));
}

#[test]
#[ignore = "boots four emulated machines"]
fn registers_equal_the_prediction() {
    let _lock = lock_heavy_tests();
    let image = Image::build(&[]);
    assert_eq!(image.measurement["code"], image.digests.code_id().to_string());
    let machine = image.machine();
    for ((bank, name), pcrs) in BANKS.into_iter().zip(machine.boot("")) {
        for pcr in ImageDigests::PCRS {
            let value: String = pcrs[&pcr].iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(image.measurement["pcrs"][name][pcr.to_string()], value, "PCR {pcr}");
        }
        assert_eq!(image.digests.check_pcrs(bank, &pcrs), Ok(()));
        assert_eq!(pcrs[&5], machine.pcr5(bank));
    }

    machine.run("truncate --size +50M disk");
    machine.check("", Ok(()));
    machine.run("sgdisk --move-second-header disk");
    assert_eq!(machine.check("", Ok(()))[1][&5], machine.pcr5(Bank::Sha384));
    machine.run("truncate --size 10M blank");
    let [pcrs, _] = machine.check("-drive file=blank,format=raw,if=virtio", Ok(()));
    assert_ne!(pcrs[&4], image.digests.pcrs(Bank::Sha256)[&4], "the firmware tried the blank disk");
}

#[test]
#[ignore = "boots six emulated machines"]
fn changed_boots_are_refused() {
    let _lock = lock_heavy_tests();
    let image = Image::build(&[]);
    // Each of these bytes can change without stopping the boot.
    let find = |bytes: &[u8]| memmem::find(&image.disk, bytes).expect("the disk contains each part");
    let kernel = fs::read(image.folder.path().join("vmlinuz")).expect("the image has a kernel");
    let (option, time_of_initrd, dos_header) =
        (find(b"erst_disable"), find(b"\x1f\x8b\x08\0\0\0\0\0") + 4, find(&kernel) + 8);
    for offset in [option, time_of_initrd, dos_header] {
        let machine = image.machine();
        let disk = File::options().write(true).open(machine.folder.path().join("disk"));
        disk.and_then(|disk| disk.write_all_at(b"x", offset as u64)).expect("the disk is writable");
        machine.check("", Err(BootRefused::Program));
    }

    let option = "-smbios type=11,value=io.systemd.stub.kernel-cmdline-extra=console=ttyS0";
    image.machine().check(option, Err(BootRefused::Added { pcr: 12 }));
    for (file, pcr) in [("a.cred", 12), ("a.sysext.raw", 13)] {
        let machine = image.machine();
        machine.run("mkdir BOOTX64.EFI.extra.d");
        machine.run(&format!("truncate --size 10 BOOTX64.EFI.extra.d/{file}"));
        machine.run("mcopy -s -i disk@@1M BOOTX64.EFI.extra.d ::EFI/BOOT");
        machine.check("", Err(BootRefused::Added { pcr }));
    }
}

struct Image {
    folder: TempDir,
    measurement: Value,
    disk: Vec<u8>,
    digests: ImageDigests,
}

impl Image {
    fn build(options: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder can be made");
        let stub = synod_tools::folder("kernel").join("stub.deb").display().to_string();
        let built = build(folder.path(), &[&["--stub", &stub], options].concat()).succeeded();
        let disk = fs::read(folder.path().join("boot.raw")).expect("the image has a disk");
        let digests = ImageDigests::from_disk(&disk).expect("the disk states its digests");
        Self { folder, measurement: built.json()["boot_disk"].take(), disk, digests }
    }

    fn machine(&self) -> Machine {
        let folder = tempfile::tempdir().expect("a temporary folder can be made");
        fs::write(folder.path().join("disk"), &self.disk).expect("a file can be written");
        Machine { folder, digests: self.digests.clone() }
    }
}

fn build(out: &Path, options: &[&str]) -> Finished {
    let kernel = synod_tools::folder("kernel").join("kernel.deb");
    let mut command = Command::new(synod());
    command.args(["image", "build", "--json", "--kernel"]).arg(kernel).arg("--out").arg(out).args(options);
    Finished::from(command.output().expect("the program starts"))
}

/// A machine with a TPM and a copy of the boot disk, and without a network card.
struct Machine {
    folder: TempDir,
    digests: ImageDigests,
}

impl Machine {
    /// Boots, and compares the verdict on both banks.
    #[track_caller]
    fn check(&self, options: &str, expected: Result<(), BootRefused>) -> [Pcrs; 2] {
        let registers = self.boot(options);
        for (bank, pcrs) in Bank::ALL.into_iter().zip(&registers) {
            assert_eq!(self.digests.check_pcrs(bank, pcrs), expected);
        }
        registers
    }

    /// Boots with these options of QEMU until our program runs, and returns the registers.
    fn boot(&self, options: &str) -> [Pcrs; 2] {
        self.run("rm -rf tpm serial");
        self.run("mkdir tpm");
        self.run("swtpm_setup --tpm2 --tpmstate tpm --pcr-banks sha256,sha384");
        let tpm = self.start_tpm("boot", "");
        let qemu = self.start(&format!("{QEMU} {options} -drive file=disk,format=raw,if=virtio"));
        wait_within(BOOT_TIME_MAX, "the program starts", || {
            memmem::find(&fs::read(self.folder.path().join("serial")).ok()?, STARTED.as_bytes())
        });
        // Only QEMU can send commands to this TPM, so a second one continues from its state.
        drop(qemu);
        self.run("swtpm_ioctl --unix tpm/boot.ctrl -v");
        drop(tpm);
        let _tpm = self.start_tpm("read", "--server type=unixio,path=tpm/read --flags not-need-init");
        BANKS.map(|(bank, name)| {
            self.run(&format!("tpm2_pcrread --tcti swtpm:path=tpm/read --output pcrs {name}"));
            let values = fs::read(self.folder.path().join("pcrs")).expect("the tool wrote the registers");
            (0..).zip(values.chunks(bank.size()).map(<[u8]>::to_vec)).collect()
        })
    }

    /// PCR 5 has the events that only the check of TDX needs, which no emulator offers.
    fn pcr5(&self, bank: Bank) -> Vec<u8> {
        let disk = fs::read(self.folder.path().join("disk")).expect("the disk is readable");
        let table = gpt_event(&disk).expect("the disk has a partition table");
        let events: [&[u8]; 4] =
            [&[0; 4], &table, b"Exit Boot Services Invocation", b"Exit Boot Services Returned with Success"];
        bank.fold(&events.map(|event| Digests::of(&[event])))
    }

    fn start_tpm(&self, name: &str, options: &str) -> Process {
        let socket = format!("tpm/{name}.ctrl");
        let tpm =
            self.start(&format!("swtpm socket --tpm2 --tpmstate dir=tpm --ctrl type=unixio,path={socket} {options}"));
        let mut ask = command(self.folder.path(), &format!("swtpm_ioctl --unix {socket} -c"));
        wait_within(BOOT_TIME_MAX, "the TPM answers", || ask.output().ok().filter(|output| output.status.success()));
        tpm
    }

    fn start(&self, line: &str) -> Process {
        Process(command(self.folder.path(), line).spawn().expect("the tool starts"))
    }

    fn run(&self, line: &str) {
        tool(self.folder.path(), line);
    }
}

/// A process that is killed when this is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Runs a command that must succeed, and returns its output.
fn tool(folder: &Path, line: &str) -> String {
    Finished::from(command(folder, line).output().expect("the tool starts")).succeeded().stdout
}

fn command(folder: &Path, line: &str) -> Command {
    let mut words = line.split_whitespace();
    let mut command = synod_tools::command(words.next().expect("a line names a program"));
    command.args(words).current_dir(folder).stdin(Stdio::null());
    command
}

const QEMU: &str = "qemu-system-x86_64 -machine q35 -accel tcg -cpu EPYC,check=off -m 768 -nodefaults -display none \
    -action reboot=shutdown,shutdown=pause -serial file:serial -bios /usr/share/ovmf/OVMF.fd \
    -chardev socket,id=tpm,path=tpm/boot.ctrl -tpmdev emulator,id=tpm,chardev=tpm -device tpm-crb,tpmdev=tpm";

const BANKS: [(Bank, &str); 2] = [(Bank::Sha256, "sha256"), (Bank::Sha384, "sha384")];
const MIB: usize = 1 << 20;

/// A boot takes about 20 seconds on an idle core.
const BOOT_TIME_MAX: Duration = Duration::from_secs(300);
