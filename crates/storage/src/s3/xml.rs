//! The elements of S3's XML responses. Those that are read have no attributes and do not nest.

/// Returns the contents of the elements of a name.
pub(super) fn elements<'a>(xml: &'a str, name: &str) -> Vec<&'a str> {
    let (start, end) = (format!("<{name}>"), format!("</{name}>"));
    xml.split(&start).skip(1).filter_map(|rest| Some(rest.split_once(&end)?.0)).collect()
}

/// Returns the text of the first element of a name.
pub(super) fn text(xml: &str, name: &str) -> Option<String> {
    let escaped = *elements(xml, name).first()?;
    Some(quick_xml::escape::unescape(escaped).unwrap_or(escaped.into()).into_owned())
}

/// Returns the document without the elements of a name whose content `is_kept` rejects.
pub(super) fn retain(xml: &str, name: &str, is_kept: impl Fn(&str) -> bool) -> String {
    let (start, end) = (format!("<{name}>"), format!("</{name}>"));
    let mut parts = xml.split(&start);
    let mut kept = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once(&end) {
            Some((content, rest)) if !is_kept(content) => kept.push_str(rest),
            Some(_) | None => kept.extend([start.as_str(), part]),
        }
    }
    kept
}
