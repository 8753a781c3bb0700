//! Macros that declare a data type with its serde form. They leave its encoding to the macros of `synod_types`.
//!
//! - `record!`: a struct; its encoding is that of its fields, in order.
//! - `tagged!`: an enum; its encoding is a tag byte, then the variant's fields. Tags are explicit, because they are part
//!   of the format and never reused.
//! - `coded!`: an enum of reasons; each variant has a text, a hint, and its name as a stable code.

/// Declares a struct with the bounded codec and a serde form that refuses unknown keys.
macro_rules! record {
    (
        $(#[$meta:meta])*
        pub struct $name:ident {
            $( $(#[$field_meta:meta])* pub $field:ident : $type:ty ),* $(,)?
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            $( $(#[$field_meta])* pub $field: $type, )*
        }

        synod_types::encode_fields! {
            $name { $( $field as (concat!(stringify!($name), ".", stringify!($field))) ),* }
        }
    };
}

/// Declares an enum with the bounded codec and a serde form (snake case, unknown keys refused). An enum that contains
/// itself has a name for errors and a maximum depth.
macro_rules! tagged {
    (
        $(#[$meta:meta])*
        pub enum $name:ident $( [$what:literal, $depth_max:ident] )? {
            $( $(#[$variant_meta:meta])* $tag:literal => $variant:ident
               $( ( $inner:ty ) )?
               $( { $( $(#[$field_meta:meta])* $field:ident : $type:ty ),* $(,)? } )?
            ),* $(,)?
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "snake_case", deny_unknown_fields)]
        pub enum $name {
            $( $(#[$variant_meta])* $variant
               $( ( $inner ) )?
               $( { $( $(#[$field_meta])* $field: $type, )* } )?, )*
        }

        synod_types::encode_variants! {
            $( #[depth_max($depth_max)] )?
            $name as (tagged!(@what $name $(, $what)?)) {
                $( $tag => $variant $( (value: tagged!(@codec $inner)) )? $( { $( $field ),* } )? ),*
            }
        }
    };
    // The argument only ties the repetition to the variants that have a value.
    (@codec $inner:ty) => { synod_types::codec::field::Plain };
    (@what $name:ident) => { concat!("kind of ", stringify!($name)) };
    (@what $name:ident, $what:literal) => { $what };
}

/// Declares an enum of reasons with texts, hints and codes.
macro_rules! coded {
    (
        $(#[$meta:meta])*
        pub enum $name:ident {
            $( $(#[$variant_meta:meta])* $variant:ident
               $( { $( $(#[$field_meta:meta])* $field:ident : $type:ty ),* $(,)? } )?
               => $hint:literal
            ),* $(,)?
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
        pub enum $name {
            $( $(#[$variant_meta])* $variant $( { $( $(#[$field_meta])* $field: $type, )* } )?, )*
        }

        impl $name {
            /// The stable code: the reason's name.
            pub const fn code(&self) -> &'static str {
                match self {
                    $( Self::$variant $( { $( $field: _, )* } )? => stringify!($variant), )*
                }
            }

            /// The recommended next step.
            pub const fn hint(&self) -> &'static str {
                match self {
                    $( Self::$variant $( { $( $field: _, )* } )? => $hint, )*
                }
            }

            /// The hint of the reason with this code.
            pub fn hint_of(code: &str) -> Option<&'static str> {
                match code {
                    $( stringify!($variant) => Some($hint), )*
                    _ => None,
                }
            }
        }
    };
}

pub(crate) use {coded, record, tagged};
