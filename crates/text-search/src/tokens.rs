//! Splits a document into words, numbers, addresses and paths, as PostgreSQL's default parser does.

use std::sync::LazyLock;

use regex::Regex;

/// A longer word is ignored. No pattern looks further ahead, which keeps the time linear.
pub(crate) const TOKEN_BYTES_MAX: usize = 2_046;

/// Takes a token, and whether it is made of words and so has a stem.
type Sink<'a> = dyn FnMut(&str, bool) + 'a;

struct Patterns {
    /// Tags, entities, and the scheme of a URL.
    ignored: Regex,
    /// An email address, or a host with an optional path.
    address: Regex,
    /// A file name, or a number with a sign, a point or an exponent.
    literal: Regex,
    mark: Regex,
}

static PATTERNS: LazyLock<Patterns> = LazyLock::new(|| {
    let any = |forms: &[&str]| Regex::new(&format!("^(?:{})", forms.join("|"))).expect("a pattern");
    let labels = "[[:alnum:]]+(?:[-_.][[:alnum:]]+)*";
    let host = format!(r"{labels}\.[[:alpha:]]{{2,}}(?::[0-9]+)?");
    let (name, part) = ("[[:alpha:]_:][[:word:]:.-]*", "[[:word:]][[:word:]-]*");
    let rest = format!(r"(?:(?:(?:/\.\.?)*/[.~]?|\.){part})");
    Patterns {
        ignored: any(&[
            "<!--(?s:.)*?-->",
            &format!(r#"<[/?!]?{name}(?:\s(?:[[:word:]\s=#/:.&?%~-]|"[^"]*"|'[^']*')*)?/?>"#),
            &format!("&(?:#[0-9]+|#[xX][[:xdigit:]]+|{name});"),
            "[[:alpha:]]+://",
        ]),
        address: any(&[
            &format!("{labels}@{host}"),
            &format!(r#"{host}(?:/[[:graph:]&&[^"<>\\^`{{|}}]]+)?"#),
        ]),
        literal: any(&[
            r"[0-9]+(?:\.[0-9]+){2,}",
            r"[-+]?[0-9]+(?:\.[0-9]+)?[eE][-+]?[0-9]+",
            r"[-+]?[0-9]+\.[0-9]+",
            "[-+][0-9]+",
            &format!("[0-9]*[[:alpha:]][[:alnum:]]*{rest}+"),
            &format!(r"[0-9]*(?:/\.\.?)*/[.~]?{part}{rest}*"),
        ]),
        mark: any(&[r"\p{M}"]),
    }
});

pub(crate) fn split(mut text: &str, each: &mut Sink<'_>) {
    while let Some(first) = text.chars().next() {
        let own = &text[..word_length(text)];
        let may_be_special = match &text.as_bytes()[own.len()..] {
            [next, ..] if own.is_empty() => b"<&+-/".contains(next),
            [next, after, ..] => b"+-./:@_".contains(next) && !after.is_ascii_whitespace(),
            _ => false,
        };
        let taken = may_be_special.then(|| special(text, each)).flatten();
        let taken = taken.unwrap_or_else(|| words(text, own, each));
        text = &text[taken.max(first.len_utf8())..];
    }
}

/// Returns the length of the letters and digits with which a text begins.
fn word_length(text: &str) -> usize {
    let belongs = |(at, it): &(usize, char)| {
        it.is_alphabetic()
            || it.is_ascii_digit()
            || (0 < *at && !it.is_ascii() && PATTERNS.mark.is_match(&text[*at..]))
    };
    text.char_indices().find(|it| !belongs(it)).map_or(text.len(), |it| it.0)
}

/// Reads a token with punctuation, and returns its length.
fn special(text: &str, each: &mut Sink<'_>) -> Option<usize> {
    let text = &text[..text.floor_char_boundary(TOKEN_BYTES_MAX)];
    if let Some(ignored) = PATTERNS.ignored.find(text) {
        return Some(ignored.end());
    }
    let address = PATTERNS.address.find(text);
    let address =
        address.filter(|it| !text[it.end()..].starts_with(|it: char| it.is_ascii_digit()));
    let token = address.or_else(|| PATTERNS.literal.find(text))?.as_str();
    each(token, false);
    if let Some(path) = address.and_then(|_| token.find('/')) {
        each(&token[..path], false);
        each(&token[path..], false);
    }
    Some(token.len())
}

/// Reads a word, or a hyphenated one and then its parts. Returns the length.
fn words(text: &str, first: &str, each: &mut Sink<'_>) -> usize {
    let has_letter = |part: &str| part.bytes().any(|it| !it.is_ascii_digit());
    let mut end = first.len();
    while has_letter(first)
        && let Some(rest) = text[end..].strip_prefix('-')
        && let part = &rest[..word_length(rest)]
        && has_letter(part)
    {
        end += 1 + part.len();
    }
    let whole = (first.len() < end).then_some(&text[..end]);
    for token in whole.into_iter().chain(text[..end].split('-')) {
        if (1..=TOKEN_BYTES_MAX).contains(&token.len()) {
            each(token, !token.bytes().any(|it| it.is_ascii_digit()));
        }
    }
    // The hyphen after a hyphenated word is not the sign of a number.
    end + usize::from(whole.is_some() && text[end..].starts_with('-'))
}
