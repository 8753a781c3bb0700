//! Macros that implement both directions of a codec from one list, so that the two cannot disagree.
//!
//! Write a codec by hand if decoding must check more than limits.

/// Implements the codec for structs: the listed fields in their order. A text names the struct in errors.
///
/// ```
/// use synod_types::{Encode, encode_fields};
///
/// struct Point { x: u8, y: u16 }
/// encode_fields! { Point { y, x } }
/// assert_eq!(Point { x: 1, y: 2 }.to_bytes(), [2, 0, 1]);
/// ```
///
/// | syntax | meaning |
/// |---|---|
/// | `field: codec` | The field uses this [`FieldCodec`](crate::codec::field::FieldCodec). |
/// | `Name as "text"`, `field as "text"` | Errors say "while reading text", from here to the next text. |
/// | `Name { 0 }` | The fields of a tuple struct have numbers. |
/// | `#[format(VALUE)]` | The encoding starts with this constant, and decoding refuses any other. |
///
/// ```
/// use synod_types::codec::field::{List, Text};
/// use synod_types::{Encode, encode_fields};
///
/// struct Route { name: String, stops: Vec<u8> }
/// encode_fields! {
///     #[format(7u8)]
///     Route as "route" { name: Text(32), stops as "stops of a route": List(100) }
/// }
/// assert_eq!(Route { name: "A".into(), stops: vec![9] }.to_bytes(), [7, 1, 0, 0, 0, b'A', 1, 0, 0, 0, 9]);
/// ```
#[macro_export]
macro_rules! encode_fields {
    ($(
        $( #[format($format:expr)] )?
        $name:ident $( as $what:tt )? { $( $field:tt $( as $field_what:tt )? $( : $codec:expr )? ),* $(,)? }
    )*) => {$(
        impl $crate::Encode for $name {
            fn encode(&self, out: &mut $crate::Encoder) {
                $( $crate::Encode::encode(&$format, out); )?
                $( $crate::encode_fields!(@encode out, &self.$field $(, $codec)?); )*
            }
        }

        impl $crate::Decode for $name {
            fn decode(input: &mut $crate::Decoder<'_>) -> Result<Self, $crate::DecodeError> {
                $( input.reading($what); )?
                $( input.constant($format)?; )?
                Ok(Self { $( $field: $crate::encode_fields!(@decode input $( .reading($field_what) )? $(, $codec)?) ),* })
            }
        }
    )*};

    (@encode $out:expr, $value:expr) => { $crate::Encode::encode($value, $out) };
    (@encode $out:expr, $value:expr, $codec:expr) => { $crate::codec::field::FieldCodec::encode(&$codec, $value, $out) };
    (@decode $input:expr) => { $crate::Decode::decode($input)? };
    (@decode $input:expr, $codec:expr) => { $crate::codec::field::FieldCodec::decode(&$codec, $input)? };
}

/// Implements the codec for enums: the variant's tag as one byte, then its fields.
///
/// An enum without fields can use its discriminants as tags:
///
/// ```
/// use synod_types::{Decode, Encode, encode_variants};
///
/// #[derive(Clone, Copy, Debug, PartialEq)]
/// enum Answer { No = 0, Yes = 1 }
/// encode_variants! { Answer { No, Yes } }
/// assert_eq!(Answer::Yes.to_bytes(), [1]);
/// assert_eq!(Answer::from_bytes(&[0]), Ok(Answer::No));
/// ```
///
/// Other enums list their tags. Fields have the syntax of [`encode_fields!`](crate::encode_fields), and those of a tuple take any name.
///
/// ```
/// use synod_types::codec::field::Text;
/// use synod_types::{Encode, encode_variants};
///
/// enum Command { Stop, Say(String), Move { x: u8, y: u8 } }
/// encode_variants! {
///     Command as "command" {
///         0 => Stop,
///         1 => Say(words: Text(80)),
///         5 => Move { x, y },
///     }
/// }
/// assert_eq!(Command::Move { x: 1, y: 2 }.to_bytes(), [5, 1, 2]);
/// ```
///
/// | syntax with listed tags | meaning |
/// |---|---|
/// | `Name as "tag" then "fields"` | Errors use the second text after the tag. |
/// | `#[format(VALUE, "text")]` | A constant precedes the tag. The text names it in errors. |
/// | `#[depth_max(LIMIT)]` | For an enum that contains itself: see [`Decoder::nested`](crate::Decoder::nested). |
#[macro_export]
macro_rules! encode_variants {
    ($( $name:ident $( as $what:tt )? { $( $variant:ident ),* $(,)? } )*) => {$(
        impl $crate::Encode for $name {
            fn encode(&self, out: &mut $crate::Encoder) {
                // The list must contain every variant.
                match self {
                    $( Self::$variant )|* => $crate::Encode::encode(&(*self as u8), out),
                }
            }
        }

        impl $crate::Decode for $name {
            fn decode(input: &mut $crate::Decoder<'_>) -> Result<Self, $crate::DecodeError> {
                $( input.reading($what); )?
                let at = input.clone();
                let number = <u8 as $crate::Decode>::decode(input)?;
                let variant = [$( Self::$variant ),*].into_iter().find(|variant| *variant as u8 == number);
                variant.ok_or_else(|| at.error($crate::codec::DecodeReason::ValueNotAllowed))
            }
        }
    )*};

    ($(
        $( #[format($format:expr, $format_what:expr)] )?
        $( #[depth_max($depth_max:expr)] )?
        $name:ident $( as $what:tt $( then $fields_what:tt )? )? {$(
            $tag:literal => $variant:ident
            $( ( $( $item:ident $( as $item_what:tt )? $( : $item_codec:expr )? ),* $(,)? ) )?
            $( { $( $field:ident $( as $field_what:tt )? $( : $codec:expr )? ),* $(,)? } )?
        ),* $(,)?}
    )*) => {$(
        impl $crate::Encode for $name {
            fn encode(&self, out: &mut $crate::Encoder) {
                $( $crate::Encode::encode(&$format, out); )?
                match self {$(
                    Self::$variant $( ( $( $item ),* ) )? $( { $( $field ),* } )? => {
                        out.raw(&[$tag]);
                        $($( $crate::encode_fields!(@encode out, $item $(, $item_codec)?); )*)?
                        $($( $crate::encode_fields!(@encode out, $field $(, $codec)?); )*)?
                    }
                )*}
            }
        }

        impl $crate::Decode for $name {
            #[deny(unreachable_patterns, reason = "each variant needs its own tag")]
            fn decode(input: &mut $crate::Decoder<'_>) -> Result<Self, $crate::DecodeError> {
                let read = |input: &mut $crate::Decoder<'_>| {
                    $( input.reading($format_what).constant($format)?; )?
                    $( input.reading($what); )?
                    let unknown_tag = input.error($crate::codec::DecodeReason::ValueNotAllowed);
                    let tag = <u8 as $crate::Decode>::decode(input)?;
                    $($( input.reading($fields_what); )?)?
                    match tag {
                        $( $tag => {
                            $($( let $item = $crate::encode_fields!(@decode input $( .reading($item_what) )? $(, $item_codec)?); )*)?
                            $($( let $field = $crate::encode_fields!(@decode input $( .reading($field_what) )? $(, $codec)?); )*)?
                            Ok(Self::$variant $( ( $( $item ),* ) )? $( { $( $field ),* } )?)
                        } )*
                        _ => Err(unknown_tag),
                    }
                };
                $( let read = |input: &mut $crate::Decoder<'_>| input.nested($depth_max, read); )?
                read(input)
            }
        }
    )*};
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use crate::codec::field::{Blob, List, ListOf, Optional, SharedBlob, Text};
    use crate::{Decode, Encode};

    #[derive(Debug, PartialEq)]
    enum Sample {
        Unit,
        Tuple(Result<(u8, u8), u8>, Option<String>),
        Parts { copied: Vec<Bytes>, shared: Bytes },
        Nested(Children),
    }

    #[derive(Debug, PartialEq)]
    struct Children(Vec<Sample>);

    encode_variants! {
        #[format(9u8, "format")]
        #[depth_max(2)]
        Sample as "tag" then "sample" {
            0 => Unit,
            1 => Tuple(result, name as "name": Optional(Text(1))),
            2 => Parts { shared: SharedBlob(1), copied as "copied": ListOf(1, Blob(1)) },
            4 => Nested(children),
        }
    }

    encode_fields! {
        #[format(8u8)]
        Children as "children" { 0: List(1) }
    }

    const PARTS: &str = "0902 0100000061 01000000 0100000062";

    fn hex(text: &str) -> Bytes {
        data_encoding::HEXLOWER.decode(text.replace(' ', "").as_bytes()).unwrap().into()
    }

    #[test]
    fn each_kind_of_variant_matches_its_vector() {
        for (value, vector) in [
            (Sample::Unit, "0900"),
            (Sample::Tuple(Ok((5, 6)), Some("a".into())), "0901 010506 01 0100000061"),
            (Sample::Tuple(Err(7), None), "0901 0007 00"),
            (Sample::Parts { shared: "a".into(), copied: vec!["b".into()] }, PARTS),
            (Sample::Nested(Children(vec![Sample::Unit])), "0904 08 01000000 0900"),
        ] {
            let bytes = hex(vector);
            assert_eq!(value.to_bytes(), bytes);
            assert_eq!(Sample::from_bytes(&bytes), Ok(value));
            assert!((0..bytes.len()).all(|end| Sample::from_bytes(&bytes[..end]).is_err()), "{vector}");
        }
    }

    #[test]
    fn errors_name_the_field_and_its_offset() {
        for (input, error) in [
            ("0800", "value not allowed at byte 0 while reading format"),
            ("0903", "value not allowed at byte 1 while reading tag"),
            ("0901 0007 01 020000006161", "length above the limit at byte 5 while reading name"),
            ("0902 020000006161", "length above the limit at byte 2 while reading sample"),
            ("0902 00000000 02000000", "length above the limit at byte 6 while reading copied"),
            ("0902 00000000 01000000 020000006161", "length above the limit at byte 10 while reading copied"),
            ("0904 07", "value not allowed at byte 2 while reading children"),
            ("0904 08 02000000 0900 0900", "length above the limit at byte 3 while reading children"),
            ("0904 08 01000000 0904 08 01000000 0900", "value not allowed at byte 14 while reading children"),
        ] {
            assert_eq!(Sample::from_bytes(&hex(input)).unwrap_err().to_string(), error);
        }
    }

    #[test]
    fn only_a_shared_blob_points_into_the_input() {
        let input = hex(PARTS);
        let Ok(Sample::Parts { copied, shared }) = Sample::from_shared(&input) else { panic!("another variant") };
        assert!(input.as_ptr_range().contains(&shared.as_ptr()));
        assert!(!input.as_ptr_range().contains(&copied[0].as_ptr()));
    }
}
