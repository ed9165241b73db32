//! PostgreSQL's text form of arrays.

/// Returns the elements of a one-dimensional array that starts at index 1; `None` for any other.
pub(crate) fn parse_array(text: &str) -> Option<Vec<Option<String>>> {
    let inner = text.strip_prefix('{')?.strip_suffix('}')?;
    let mut items = Vec::new();
    let (mut item, mut is_quoted, mut was_quoted) = (String::new(), false, false);
    let mut characters = inner.chars().chain((!inner.is_empty()).then_some(','));
    while let Some(character) = characters.next() {
        match (character, is_quoted) {
            ('\\', _) => item.push(characters.next()?),
            ('"', _) => (is_quoted, was_quoted) = (!is_quoted, true),
            ('{', false) => return None,
            (',', false) => {
                let is_null = !std::mem::take(&mut was_quoted) && item == "NULL";
                items.push((!is_null).then_some(std::mem::take(&mut item)));
            }
            _ => item.push(character),
        }
    }
    (!is_quoted).then_some(items)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_nulls_are_read_and_other_shapes_refused() {
        let items = [Some("a"), None, Some("NULL"), Some(""), Some("x,\"{\\")];
        let items = items.map(|item| item.map(str::to_owned)).to_vec();
        assert_eq!(parse_array(r#"{a,NULL,"NULL","","x,\"{\\"}"#), Some(items));
        assert_eq!(parse_array("{}"), Some(Vec::new()));
        for text in ["{{1},{2}}", "[0:1]={1,2}", "{\"a}", "1"] {
            assert_eq!(parse_array(text), None, "{text}");
        }
    }
}
