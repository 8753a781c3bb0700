//! The inside of a virtual machine (VM): its first process, and the settings that it exchanges with its operator.
//!
//! `synod image` builds and boots such machines. [`init()`] starts the same program again as the node, so the node has that program's
//! adapters.

mod guest_device;
mod init;
mod interface;
mod settings;

pub use self::init::{INIT, MODULE_FOLDER, MODULES, init, is_init};
pub(crate) use self::settings::store;
pub use self::settings::{Interface, Settings, import, pass_operator_files, proposal};

/// The name under which QEMU passes the key of the software platform.
pub const PLATFORM_KEY_ITEM: &str = "opt/org.synod/platform.key";
