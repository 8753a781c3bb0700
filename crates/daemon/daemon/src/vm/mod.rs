//! The inside of a virtual machine (VM): its first process, and the settings that it exchanges with its operator.
//!
//! `synod image` builds and boots such machines. [`init()`] starts the same program again as the node, so the node has that program's
//! adapters.
//!
//! On an operator's own machine, the settings are on the data disk. In a cloud, the VM gets its address by DHCP and its settings from
//! the metadata service, and adopts a blank disk. It logs each of these [`steps`].

mod archive;
#[cfg(target_os = "linux")]
mod clock;
mod cloud;
mod data_disk;
#[cfg(target_os = "linux")]
mod dhcp;
mod disks;
#[cfg(target_os = "linux")]
mod drivers;
#[cfg(target_os = "linux")]
mod follow;
#[cfg(target_os = "linux")]
mod guest_device;
#[cfg(target_os = "linux")]
mod init;
#[cfg(target_os = "linux")]
mod interface;
mod modules;
#[cfg(target_os = "linux")]
mod power;
#[cfg(target_os = "linux")]
mod quarantine;
mod serial_proposal;
mod settings;
mod settings_disk;
mod settings_files;
mod shutdown;
pub mod steps;
#[cfg(test)]
mod testing;
mod user_data;

pub use self::cloud::settings_option;
#[cfg(target_os = "linux")]
pub use self::init::{init, is_init};
pub use self::modules::{MODULE_FOLDER, modules};
pub use self::serial_proposal::proposal_in_log;
pub use self::settings::{Interface, Settings};
pub use self::settings_disk::{DiskSize, import, pass_operator_files, proposal};
pub(crate) use self::settings_disk::{store, store_file};
pub use self::shutdown::run_if_shutdown;

/// The name under which QEMU passes the key of the software platform.
pub const PLATFORM_KEY_ITEM: &str = "opt/org.synod/platform.key";

/// The path of this program in the image.
pub const INIT: &str = "/init";
