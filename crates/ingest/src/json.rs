//! JSON values that keep the text of their numbers.
//!
//! `serde_json::Value` rounds a number to a double before the column's type is known, and keeps
//! the last of two equal keys without an error.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::{Error, Location};

/// The deepest nesting of arrays and objects that is parsed.
const DEPTH_MAX: usize = 128;

pub(crate) type Object<'a> = BTreeMap<Cow<'a, str>, Json<'a>>;

/// A value and its source text.
#[derive(Debug)]
pub(crate) struct Json<'a> {
    pub(crate) source: &'a str,
    pub(crate) kind: Kind<'a>,
}

#[derive(Debug)]
pub(crate) enum Kind<'a> {
    Null,
    Boolean,
    Number,
    String(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    Object(Object<'a>),
}

impl Json<'_> {
    /// Returns the content of a string, or the source of any other value.
    pub(crate) fn text(&self) -> &str {
        if let Kind::String(text) = &self.kind { text } else { self.source }
    }

    /// Returns what the value is, for an error.
    pub(crate) fn kind_name(&self) -> &'static str {
        match self.kind {
            Kind::Null => "null",
            Kind::Boolean => "a boolean",
            Kind::Number => "a number",
            Kind::String(_) => "a string",
            Kind::Array(_) => "an array",
            Kind::Object(_) => "an object",
        }
    }
}

/// Parses an object in which no key occurs twice.
pub(crate) fn parse_object(bytes: &[u8], at: Location) -> Result<Object<'_>, Error> {
    let text = std::str::from_utf8(bytes).map_err(|_invalid| Error::NotText { at })?;
    let value = parse(text, at)?;
    let found = value.kind_name();
    if let Kind::Object(object) = value.kind {
        return Ok(object);
    }
    Err(Error::NotAnObject { at, found })
}

/// Parses any value.
pub(crate) fn parse_value(text: &str) -> Option<Json<'_>> {
    parse(text, Location::Row(0)).ok()
}

fn parse(document: &str, at: Location) -> Result<Json<'_>, Error> {
    let parsed = Parser { document, strict: document, at }.document();
    parsed
        .or_else(|_invalid| Parser { document, strict: &mask_non_finite(document), at }.document())
}

/// Replaces the bare `NaN` and `Infinity` that Python writes with numbers of the same length.
fn mask_non_finite(document: &str) -> String {
    let (mut masked, mut in_string, mut is_escaped) = (document.to_owned(), false, false);
    for (at, byte) in document.bytes().enumerate() {
        in_string ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        if in_string || !matches!(byte, b'N' | b'I') {
            continue;
        }
        let (before, rest) = document.split_at(at);
        for (word, mask) in [("NaN", "0e0"), ("Infinity", "0.0000e0")] {
            let ends = rest.strip_prefix(word).is_some_and(|it| !it.starts_with(char::is_numeric));
            if ends && !before.ends_with(|it: char| it.is_numeric() || it == '.') {
                masked.replace_range(at..at + word.len(), mask);
            }
        }
    }
    masked
}

struct Parser<'a, 's> {
    document: &'a str,
    /// The document as standard JSON, with every value at the same offset.
    strict: &'s str,
    at: Location,
}

impl<'a, 's> Parser<'a, 's> {
    fn document(&self) -> Result<Json<'a>, Error> {
        if self.document.trim_ascii_start().starts_with('{') {
            return Ok(Json { source: self.document, kind: self.object(self.document, 0)? });
        }
        self.value(self.decode(self.document)?, 0)
    }

    /// Returns a value as the document has it.
    fn source(&self, raw: &'s RawValue) -> &'a str {
        let start = raw.get().as_ptr().addr() - self.strict.as_ptr().addr();
        &self.document[start..start + raw.get().len()]
    }

    fn value(&self, raw: &'s RawValue, depth: usize) -> Result<Json<'a>, Error> {
        let source = self.source(raw);
        if DEPTH_MAX <= depth {
            return Err(self.invalid(source, 1, "recursion limit exceeded"));
        }
        let kind = match source.as_bytes().first() {
            Some(b'n') => Kind::Null,
            Some(b't' | b'f') => Kind::Boolean,
            Some(b'"') => Kind::String(self.string(source)?),
            Some(b'[') => {
                let elements = self.decode::<Vec<&RawValue>>(source)?.into_iter();
                let elements = elements.map(|element| self.value(element, depth + 1));
                Kind::Array(elements.collect::<Result<_, _>>()?)
            }
            Some(b'{') => self.object(source, depth)?,
            _ => Kind::Number,
        };
        Ok(Json { source, kind })
    }

    fn object(&self, source: &'a str, depth: usize) -> Result<Kind<'a>, Error> {
        let mut object = Object::new();
        for (key, value) in self.decode::<Entries<'s>>(source)?.0 {
            let key = self.string(self.source(key))?;
            if object.contains_key(&key) {
                return Err(Error::TwiceAt { at: self.at, column: key.into_owned() });
            }
            object.insert(key, self.value(value, depth + 1)?);
        }
        Ok(Kind::Object(object))
    }

    fn string(&self, source: &'a str) -> Result<Cow<'a, str>, Error> {
        match source.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            Some(content) if !content.contains('\\') => Ok(Cow::Borrowed(content)),
            _ => self.decode::<String>(source).map(Cow::Owned),
        }
    }

    /// Decodes a part of the document.
    fn decode<T: Deserialize<'s>>(&self, part: &'a str) -> Result<T, Error> {
        let start = part.as_ptr().addr() - self.document.as_ptr().addr();
        serde_json::from_str(&self.strict[start..start + part.len()]).map_err(|error| {
            let lines = part.split_inclusive('\n').take(error.line().saturating_sub(1));
            let character = lines.map(str::len).sum::<usize>() + error.column();
            let reason = error.to_string();
            self.invalid(part, character, reason.split(" at line ").next().unwrap_or_default())
        })
    }

    /// Returns the error for a character of `part`, which is a slice of the document.
    fn invalid(&self, part: &str, character: usize, reason: &str) -> Error {
        let before = part.as_ptr().addr() - self.document.as_ptr().addr();
        Error::Json { at: self.at, character: before + character, reason: reason.to_owned() }
    }
}

/// The keys and values of an object, in order and not yet decoded.
struct Entries<'a>(Vec<(&'a RawValue, &'a RawValue)>);

impl<'de> Deserialize<'de> for Entries<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Entries<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        while let Some(entry) = entries.next_entry()? {
            self.0.push(entry);
        }
        Ok(self)
    }
}
