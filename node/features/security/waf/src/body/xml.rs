//! Extracts the text (`XML:/*`) and the attribute values (`XML://@*`) of a document. Entities are never expanded.

use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::Event;
use quick_xml::{Reader, XmlVersion};

use super::{ARGUMENTS_MAX_COUNT, BODY_MAX_DEPTH, Stop, TOO_DEEP, TOO_MANY};
use crate::values::Values;
use crate::variable::Source;

const INVALID: &str = "invalid XML";
const ENCODING: &str = "the XML encoding is not compatible with ASCII";

pub(super) fn parse<'a>(values: &mut Values, body: &'a [u8]) -> Result<(), Stop<'a>> {
    if body.contains(&0) {
        return Err(Stop { reason: ENCODING, rest: body });
    }
    // One byte per character keeps the offsets valid if the document is not UTF-8.
    let ascii =
        || body.iter().map(|it| if it.is_ascii() { char::from(*it) } else { '_' }).collect();
    let document = String::from_utf8(body.to_vec()).unwrap_or_else(|_| ascii());
    let (mut reader, mut text, mut depth) = (Reader::from_str(&document), String::new(), 0);
    reader.config_mut().expand_empty_elements = true;
    let result = loop {
        let rest = body.get(reader.buffer_position() as usize..).unwrap_or_default();
        let step = match reader.read_event() {
            Ok(Event::Eof) if depth == 0 => break Ok(()),
            Ok(event) => read(values, event, &mut text, &mut depth),
            Err(_) => Err(INVALID),
        };
        if let Err(reason) = step {
            break Err(Stop { reason, rest });
        }
    };
    values.add(Source::XmlText, b"", text.as_bytes());
    result
}

fn read(
    values: &mut Values,
    event: Event<'_>,
    text: &mut String,
    depth: &mut usize,
) -> Result<(), &'static str> {
    match event {
        Event::Start(_) if *depth == BODY_MAX_DEPTH => return Err(TOO_DEEP),
        Event::Start(element) | Event::Empty(element) => {
            *depth += 1;
            for attribute in element.attributes().with_checks(false) {
                let attribute = attribute.or(Err(INVALID))?;
                if values.list(Source::XmlAttributes).len() >= ARGUMENTS_MAX_COUNT {
                    return Err(TOO_MANY);
                }
                let value = attribute.normalized_value(XmlVersion::Implicit1_0).or(Err(INVALID))?;
                if attribute.key.as_namespace_binding().is_none() {
                    values.add(Source::XmlAttributes, b"", value.as_bytes());
                }
            }
        }
        Event::End(_) => *depth = depth.checked_sub(1).ok_or(INVALID)?,
        Event::Text(content) if *depth > 0 => text.push_str(&content.xml10_content()),
        Event::Text(content) if content.trim().is_empty() => {}
        Event::CData(content) => text.push_str(&content.xml10_content()),
        Event::GeneralRef(name) => match name.resolve_char_ref().or(Err(INVALID))? {
            Some(character) => text.push(character),
            None => text.push_str(resolve_xml_entity(&name).ok_or("unknown XML entity")?),
        },
        Event::DocType(content) if content.contains('[') => {
            return Err("the XML has an inline DTD");
        }
        Event::Decl(declaration) => {
            let name = declaration.encoding().transpose().or(Err(INVALID))?;
            let known = [
                "utf-8",
                "utf8",
                "utf-16",
                "us-ascii",
                "iso-8859",
                "windows-125",
                "gb",
                "euc",
                "big5",
                "shift",
            ];
            if name.is_some_and(|name| !known.iter().any(|it| name.to_lowercase().starts_with(it)))
            {
                return Err(ENCODING);
            }
        }
        Event::DocType(_) | Event::Comment(_) | Event::PI(_) => {}
        Event::Text(_) | Event::Eof => return Err(INVALID),
    }
    Ok(())
}
