use std::io::Read as _;

use flate2::Compression;
use flate2::read::GzEncoder;
use synod_companion::sources::{Selection, gunzip};
use synod_worker::sources::Failure;

fn select(body: impl AsRef<[u8]>, pointer: &str) -> Result<String, Failure> {
    let body = body.as_ref().to_vec();
    let is_gzip = body.starts_with(&[0x1f, 0x8b]);
    let body = if is_gzip { gunzip(&body, 100_000)? } else { body.into() };
    let value = Selection { body, pointer: pointer.into() }.value()?;
    Ok(String::from_utf8(value.into()).unwrap())
}

fn gzip(text: &str) -> Vec<u8> {
    let mut packed = Vec::new();
    GzEncoder::new(text.as_bytes(), Compression::best()).read_to_end(&mut packed).unwrap();
    packed
}

#[test]
fn a_negative_index_counts_from_the_end() {
    let body = r#"{"list": [1, 2, 3], "-1": 4}"#;
    for (pointer, value) in [("/list/-1", "3"), ("/list/-3", "1"), ("/list/1", "2"), ("/-1", "4")] {
        assert_eq!(select(body, pointer), Ok(value.into()));
    }
    for pointer in ["/list/-4", "/list/-0", "/list/-", "/list/-01", "/list/--1"] {
        assert_eq!(select(body, pointer), Err(Failure::ValueMissing), "{pointer}");
    }
}

#[test]
fn an_xpath_selects_the_first_match() {
    let body = "\u{feff}<?xml version='1.0'?>\r\n<m:all xmlns:m='urn:m' xmlns='urn:r'><!-- <rate/> -->\
        <day><day><rate of='EUR/JPY]' is='161'/></day><rate of=\"USD\" is='1.08'/></day>\
        <item><code>A</code><name> R&amp;D&#33; </name></item><item><code>B</code><name><![CDATA[<ö>]]></name></item></m:all>";
    for (path, value) in [
        ("//rate/@is", "161"),
        ("//day//rate[@of='USD']/@is", "1.08"),
        ("//rate[ @of = \"EUR/JPY]\" ]/@is", "161"),
        ("/m:all/day/rate/@is", "1.08"),
        ("/all/item/name", "R&D!"),
        ("/*/item[2]/code/text()", "B"),
        ("//item[last()]/name", "<ö>"),
        ("//item[code='B'][1]/name", "<ö>"),
    ] {
        assert_eq!(select(body, path), Ok(value.into()), "{path}");
    }
    let long = format!("/all{}", "[1]".repeat(16));
    for path in
        ["all", "/day", "//item[0]", "//item[", "//item[code!='A']", "//code/..", "//parent::item", "/all/@m", &long]
    {
        assert_eq!(select(body, path), Err(Failure::ValueMissing), "{path}");
    }
}

#[test]
fn odd_xml_has_a_value_or_none() {
    let nested = |depth| format!("{}1{}", "<a>".repeat(depth), "</a>".repeat(depth));
    assert_eq!(select(nested(64), "/a"), Ok("1".into()));
    for body in [&nested(65), "<a>1", "<a>1</b>", "<a>1</a></a>", "<!DOCTYPE a [<!ENTITY b '1'>]><a>&b;</a>"] {
        assert_eq!(select(body, "/a"), Err(Failure::ValueMissing), "{body}");
    }
    let latin = b"<a><port>G\xf6teborg</port><rate>1</rate></a>";
    assert_eq!([select(latin, "//rate"), select(latin, "//port")], [Ok("1".into()), Err(Failure::ValueMissing)]);
}

#[test]
fn the_limit_counts_unpacked_bytes() {
    let packed = |size: usize| gzip(&format!("[1]{}", " ".repeat(size - 3)));
    assert_eq!(select(packed(100_000), "/0"), Ok("1".into()));
    assert_eq!(select(packed(100_001), "/0"), Err(Failure::TooLarge));
    assert_eq!(select(packed(100_000), ""), Err(Failure::TooLarge), "the value has a lower limit");
    assert_eq!(select(packed(3).split_last().unwrap().1, "/0"), Err(Failure::ValueMissing));
}
