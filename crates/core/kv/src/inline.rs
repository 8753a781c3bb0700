//! Byte strings that are stored inline while they are short.
//!
//! A write to a persistent map copies the tree nodes on its path, each with many entries. Copying an inline entry takes
//! a few nanoseconds; copying a reference updates a counter in a cold cache line. Short keys and values are therefore
//! inline.

use std::sync::Arc;

/// Immutable bytes: up to `N` of them in place, more on the heap and shared. `N` is below 256.
#[derive(Clone)]
pub enum InlineBytes<const N: usize> {
    /// `bytes[..size]`.
    Inline {
        size: u8,
        bytes: [u8; N],
    },
    Shared(Arc<[u8]>),
}

impl<const N: usize> InlineBytes<N> {
    #[inline]
    pub fn new(content: &[u8]) -> Self {
        const { assert!(N < 256, "the size is one byte") };
        match u8::try_from(content.len()) {
            Ok(size) if content.len() <= N => {
                let mut bytes = [0; N];
                bytes[..content.len()].copy_from_slice(content);
                Self::Inline { size, bytes }
            }
            _ => Self::Shared(content.into()),
        }
    }

    #[inline]
    pub fn as_slice(&self) -> &[u8] {
        match self {
            Self::Inline { size, bytes } => &bytes[..usize::from(*size)],
            Self::Shared(bytes) => bytes,
        }
    }
}

/// Implements conversions, equality and `Debug` for a newtype of [`InlineBytes`].
macro_rules! byte_string {
    ($name:ident) => {
        impl From<&[u8]> for $name {
            #[inline]
            fn from(bytes: &[u8]) -> Self {
                Self::new(bytes)
            }
        }

        impl<const N: usize> From<[u8; N]> for $name {
            fn from(bytes: [u8; N]) -> Self {
                Self::new(&bytes)
            }
        }

        impl<const N: usize> From<&[u8; N]> for $name {
            fn from(bytes: &[u8; N]) -> Self {
                Self::new(bytes)
            }
        }

        impl AsRef<[u8]> for $name {
            fn as_ref(&self) -> &[u8] {
                self.as_slice()
            }
        }

        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.as_slice() == other.as_slice()
            }
        }

        impl Eq for $name {}

        impl std::fmt::Debug for $name {
            /// Prints the size only: the bytes may be private.
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}({} bytes)", stringify!($name), self.as_slice().len())
            }
        }
    };
}

pub(crate) use byte_string;
