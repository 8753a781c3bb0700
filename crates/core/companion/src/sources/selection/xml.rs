//! An XML document as a flat list of its elements. Names lose their namespace prefixes, and no DTD is read.

use std::ops::Range;

use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

pub struct Document<'x> {
    /// In the order of their start tags. The first stands for the document itself.
    elements: Vec<Element<'x>>,
    /// All character data.
    text: String,
}

struct Element<'x> {
    tag: BytesStart<'x>,
    /// The place of the first later element that is not inside this one.
    end: usize,
    /// Its part of the character data.
    text: Range<usize>,
}

impl<'x> Document<'x> {
    /// `None` if the document is malformed, uses an entity of its own, or is nested too deeply.
    pub fn parse(xml: &'x str) -> Option<Self> {
        let mut reader = Reader::from_str(xml);
        reader.config_mut().expand_empty_elements = true;
        let mut document = Self { elements: Vec::new(), text: String::new() };
        let mut open = vec![document.open(BytesStart::new(""))];
        loop {
            match reader.read_event().ok()? {
                Event::Start(_) if open.len() > XML_DEPTH_MAX => return None,
                Event::Start(tag) => open.push(document.open(tag)),
                Event::End(_) => document.close(open.pop()?),
                Event::Text(text) => document.text += &text.xml10_content(),
                Event::CData(text) => document.text += &text.xml10_content(),
                Event::GeneralRef(reference) => match reference.resolve_char_ref().ok()? {
                    Some(character) => document.text.push(character),
                    None => document.text += resolve_xml_entity(&reference)?,
                },
                Event::Eof => break,
                _ => {}
            }
        }
        document.close(0);
        (open == [0]).then_some(document)
    }

    /// The element at `place`, and all that are inside it.
    pub fn subtree(&self, place: usize) -> Range<usize> {
        place..self.elements[place].end
    }

    /// The children with this name. `*` matches all.
    pub fn children(&self, parent: usize, name: &str) -> impl Iterator<Item = usize> {
        let inside = move |place| self.subtree(parent).contains(&place).then_some(place);
        let all = std::iter::successors(inside(parent + 1), move |child| inside(self.elements[*child].end));
        all.filter(move |child| name == "*" || self.elements[*child].tag.local_name().as_ref() == name)
    }

    /// All text inside an element, without white space at its ends.
    pub fn text(&self, place: usize) -> &str {
        self.text[self.elements[place].text.clone()].trim_ascii()
    }

    pub fn attribute(&self, place: usize, name: &str) -> Option<String> {
        let mut attributes = self.elements[place].tag.attributes();
        let found = attributes.with_checks(false).map_while(Result::ok).find(|attribute| {
            attribute.key.as_namespace_binding().is_none() && attribute.key.local_name().as_ref() == name
        })?;
        Some(found.normalized_value(XmlVersion::Implicit1_0).ok()?.into_owned())
    }

    fn open(&mut self, tag: BytesStart<'x>) -> usize {
        self.elements.push(Element { tag, end: 0, text: self.text.len()..self.text.len() });
        self.elements.len() - 1
    }

    fn close(&mut self, place: usize) {
        self.elements[place].end = self.elements.len();
        self.elements[place].text.end = self.text.len();
    }
}

/// The deepest nesting of elements in a source's XML. Messages of ISO 20022 in a SOAP envelope need about 20.
const XML_DEPTH_MAX: usize = 64;
