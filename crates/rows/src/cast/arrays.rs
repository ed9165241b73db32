//! PostgreSQL's text format of arrays, as in `{red,"light blue",NULL}`, and casts to lists.

use std::iter::Peekable;
use std::str::Chars;
use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, ListArray, StringArray};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{DataType, Field, FieldRef};
use arrow::error::ArrowError;

use crate::schema::type_name;

/// An array that was read from text. Like every array of PostgreSQL, it is rectangular.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ArrayLiteral {
    /// The length of each dimension, outermost first. An empty array has none.
    pub dimensions: Vec<usize>,
    /// The innermost elements in their order; `None` is NULL.
    pub elements: Vec<Option<String>>,
}

type Input<'a> = Peekable<Chars<'a>>;

impl ArrayLiteral {
    /// The most dimensions that an array has in PostgreSQL.
    pub const DIMENSIONS_MAX: usize = 6;

    /// Parses an array. Explicit bounds, as in `[0:1]={a,b}`, are refused: a list has none.
    ///
    /// # Errors
    /// A message that quotes the start of the text.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (mut input, mut elements) = (text.chars().peekable(), Vec::new());
        let dimensions = array(&mut input, &mut elements, 1);
        match dimensions.filter(|_| next_symbol(&mut input).is_none()) {
            Some(_) if elements.is_empty() => Ok(Self::default()),
            Some(dimensions) => Ok(Self { dimensions, elements }),
            None => Err(format!("malformed array literal: {}", excerpt(text))),
        }
    }

    /// Groups the innermost elements of an array into one value, with `group` for each level.
    /// No dimension may be zero.
    pub fn nest<T>(dimensions: &[usize], mut values: Vec<T>, group: impl Fn(Vec<T>) -> T) -> T {
        for &length in dimensions.iter().skip(1).rev() {
            let (count, mut rest) = (values.len() / length, values.into_iter());
            values = (0..count).map(|_| group(rest.by_ref().take(length).collect())).collect();
        }
        group(values)
    }
}

fn excerpt(text: &str) -> String {
    format!("{:?}", text.chars().take(100).collect::<String>())
}

/// Other Unicode spaces are data: PostgreSQL writes them without quotes.
fn is_space(symbol: char) -> bool {
    symbol.is_ascii_whitespace() || symbol == '\u{b}'
}

/// Skips spaces, and returns the character after them without consuming it.
fn next_symbol(input: &mut Input<'_>) -> Option<char> {
    while input.next_if(|symbol| is_space(*symbol)).is_some() {}
    input.peek().copied()
}

fn take(input: &mut Input<'_>, symbol: char) -> bool {
    next_symbol(input) == Some(symbol) && input.next().is_some()
}

/// Reads one pair of braces into `elements`, and returns its dimensions.
fn array(
    input: &mut Input<'_>,
    elements: &mut Vec<Option<String>>,
    depth: usize,
) -> Option<Vec<usize>> {
    if ArrayLiteral::DIMENSIONS_MAX < depth || !take(input, '{') {
        return None;
    }
    let (mut length, mut inner) = (0, None);
    while !take(input, '}') {
        if 0 < length && !take(input, ',') {
            return None;
        }
        let dimensions = if next_symbol(input)? == '{' {
            array(input, elements, depth + 1)?
        } else {
            let is_quoted = take(input, '"');
            let (text, is_escaped) = if is_quoted { quoted(input)? } else { unquoted(input)? };
            elements.push((is_escaped || !text.eq_ignore_ascii_case("null")).then_some(text));
            Vec::new()
        };
        if *inner.get_or_insert_with(|| dimensions.clone()) != dimensions {
            return None;
        }
        length += 1;
    }
    Some([length].into_iter().chain(inner.into_iter().flatten()).collect())
}

/// Reads an element after its opening quote. Like [`unquoted`], it also returns whether the text
/// stands for itself even if it is `NULL`.
fn quoted(input: &mut Input<'_>) -> Option<(String, bool)> {
    let mut text = String::new();
    loop {
        match input.next()? {
            '"' => return Some((text, true)),
            '\\' => text.push(input.next()?),
            symbol => text.push(symbol),
        }
    }
}

/// Reads an element up to its delimiter, without the spaces before that.
fn unquoted(input: &mut Input<'_>) -> Option<(String, bool)> {
    let (mut text, mut len_bytes, mut is_escaped) = (String::new(), 0, false);
    while let Some(symbol) = input.next_if(|symbol| !matches!(symbol, ',' | '}' | '{' | '"')) {
        is_escaped |= symbol == '\\';
        text.push(if symbol == '\\' { input.next()? } else { symbol });
        if !is_space(symbol) {
            len_bytes = text.len();
        }
    }
    text.truncate(len_bytes);
    (0 < len_bytes).then_some((text, is_escaped))
}

/// Returns how many levels of lists a type has.
fn depth_of(data_type: &DataType) -> usize {
    match data_type {
        DataType::List(element) => 1 + depth_of(element.data_type()),
        _ => 0,
    }
}

/// Parses texts into lists of text, with as many levels as the type `to` has.
pub(super) fn text_to_lists(texts: &StringArray, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let depth = depth_of(to);
    // The lengths of all lists of each level.
    let (mut levels, mut elements) = (vec![Vec::new(); depth], Vec::new());
    for text in texts {
        let literal = text.map(ArrayLiteral::parse).transpose().map_err(ArrowError::CastError)?;
        let Some(literal) = literal.filter(|literal| !literal.elements.is_empty()) else {
            levels[0].push(0);
            continue;
        };
        if literal.dimensions.len() != depth {
            let (found, text) = (literal.dimensions.len(), excerpt(text.unwrap_or_default()));
            return Err(ArrowError::CastError(format!(
                "array {text} has {found} dimensions, but type {} has {depth}",
                type_name(to)
            )));
        }
        let mut count = 1;
        for (level, length) in levels.iter_mut().zip(literal.dimensions) {
            level.extend(std::iter::repeat_n(length, count));
            count *= length;
        }
        elements.extend(literal.elements);
    }
    let mut values: ArrayRef = Arc::new(StringArray::from(elements));
    for (level, lengths) in levels.into_iter().enumerate().rev() {
        let field = Arc::new(Field::new_list_field(values.data_type().clone(), true));
        let nulls = texts.nulls().filter(|_| level == 0).cloned();
        let offsets = OffsetBuffer::from_lengths(lengths);
        values = Arc::new(ListArray::try_new(field, offsets, values, nulls)?);
    }
    Ok(values)
}

/// Casts the elements of lists.
pub(super) fn cast_elements(lists: &ListArray, to: &FieldRef) -> Result<ArrayRef, ArrowError> {
    let elements = match (lists.values().as_string_opt::<i32>(), to.data_type()) {
        (Some(texts), DataType::Binary) => {
            super::text_to_bytes(texts).map_err(ArrowError::CastError)?
        }
        (_, element) => super::cast(lists.values(), element)?,
    };
    let (offsets, nulls) = (lists.offsets().clone(), lists.nulls().cloned());
    Ok(Arc::new(ListArray::try_new(Arc::clone(to), offsets, elements, nulls)?))
}

#[cfg(test)]
mod tests {
    use arrow::array::Int64Array;
    use arrow::util::display::array_value_to_string;

    use super::*;
    use crate::cast::assign;

    #[test]
    fn an_array_is_read_as_postgres_reads_it() {
        let check = |text: &str, dimensions: &[usize], elements: &[Option<&str>]| {
            let literal = ArrayLiteral::parse(text).expect(text);
            let found: Vec<_> = literal.elements.iter().map(Option::as_deref).collect();
            assert_eq!((&literal.dimensions[..], &found[..]), (dimensions, elements), "{text}");
        };
        check(" { } ", &[], &[]);
        check("{1,-2, 3 }", &[3], &[Some("1"), Some("-2"), Some("3")]);
        check(r"{a b , NULL,null,\NULL}", &[4], &[Some("a b"), None, None, Some("NULL")]);
        check(r#"{"", "NULL" ,"a,b}"}"#, &[3], &[Some(""), Some("NULL"), Some("a,b}")]);
        check(r#"{"q\"\\ ",\{x\ }"#, &[2], &[Some("q\"\\ "), Some("{x ")]);
        check("{\u{a0}a\u{a0}}", &[1], &[Some("\u{a0}a\u{a0}")]);
        check("{{1}, {NULL}}", &[2, 1], &[Some("1"), None]);
    }

    #[test]
    fn a_malformed_array_is_refused() {
        let texts = r#"|a|{|{a|{a,}|{,a}|{"a}|{"a"b}|{a"b"}|{a\}|{a}b|{a}}|{a{b}}|[0:0]={a}|{{1},2}
            |{{1},{2,3}}|{{1},NULL}|{{1}{2}}|{{{{{{{1}}}}}}}"#;
        for text in texts.split('|') {
            assert_eq!(ArrayLiteral::parse(text).ok(), None, "{text}");
        }
    }

    #[test]
    fn text_becomes_a_list_of_the_column_type_or_is_refused() {
        let list = |element| DataType::new_list(element, true);
        let check = |text: &str, to: DataType, expected: Option<&str>| {
            let lists = assign(&StringArray::from(vec![None, Some("{}"), Some(text)]), &to).ok();
            let shown = lists.map(|lists| {
                assert!(lists.is_null(0));
                assert_eq!(array_value_to_string(&lists, 1).expect("prints"), "[]");
                array_value_to_string(&lists, 2).expect("prints")
            });
            assert_eq!(shown.as_deref(), expected, "{text} as {to}");
        };
        check("{red,blue}", list(DataType::Utf8), Some("[red, blue]"));
        check(r#"{"\\x00ff"}"#, list(DataType::Binary), Some("[00ff]"));
        check("{{1,2},{3,4}}", list(list(DataType::Int32)), Some("[[1, 2], [3, 4]]"));
        check("red", list(DataType::Utf8), None);
        check("{x}", list(DataType::Int32), None);
        check("{{1}}", list(DataType::Int32), None);
        check("{1}", list(list(DataType::Int32)), None);
        let number = assign(&Int64Array::from(vec![7]), &list(DataType::Int64));
        assert_eq!(number.expect_err("refused"), "cannot cast type int64 to list<int64>");
    }
}
