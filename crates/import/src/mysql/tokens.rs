//! The words and names of a MySQL statement.
//!
//! Unlike a SQL parser it accepts any text, and reads the comments that a server executes.

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Token {
    /// A keyword, a number or an unquoted name.
    Word(String),
    /// In backticks, or in double quotes, which may also be a string.
    Quoted(String),
    /// Any other character. A string is its first quote.
    Symbol(char),
}

impl Token {
    pub(super) fn is(&self, keyword: &str) -> bool {
        matches!(self, Self::Word(word) if word.eq_ignore_ascii_case(keyword))
    }

    pub(super) fn name(&self) -> Option<&str> {
        match self {
            Self::Word(name) | Self::Quoted(name) => Some(name),
            Self::Symbol(_) => None,
        }
    }
}

/// Returns what follows some keywords at the start.
pub(super) fn after<'a>(tokens: &'a [Token], phrase: &str) -> Option<&'a [Token]> {
    phrase.split(' ').try_fold(tokens, |rest, keyword| {
        rest.split_first().filter(|(first, _)| first.is(keyword)).map(|(_, rest)| rest)
    })
}

pub(super) fn has_phrase(tokens: &[Token], phrase: &str) -> bool {
    (0..tokens.len()).any(|at| after(&tokens[at..], phrase).is_some())
}

pub(super) fn tokenize(mut text: &str) -> Vec<Token> {
    let is_word = |it: char| it.is_ascii_alphanumeric() || "_$".contains(it) || !it.is_ascii();
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        let rest = text.split_at(first.len_utf8()).1;
        let skip_to = |end| rest.split_once(end).map_or("", |(_, rest)| rest);
        let is_line_comment = first == '#'
            || text.strip_prefix("--").is_some_and(|it| it.starts_with(char::is_whitespace));
        text = if let Some(code) = text.strip_prefix("/*!").or(text.strip_prefix("/*M!")) {
            code.trim_start_matches(|it: char| it.is_ascii_digit())
        } else if text.starts_with("/*") {
            skip_to("*/")
        } else if text.starts_with("*/") {
            skip_to("/")
        } else if is_line_comment {
            skip_to("\n")
        } else if "`\"'".contains(first) {
            let (name, rest) = unquote(rest, first);
            tokens.push(if first == '\'' { Token::Symbol(first) } else { Token::Quoted(name) });
            rest
        } else if is_word(first) {
            let (word, rest) = text.split_at(text.find(|it| !is_word(it)).unwrap_or(text.len()));
            tokens.push(Token::Word(word.to_owned()));
            rest
        } else {
            tokens.extend((!first.is_whitespace()).then_some(Token::Symbol(first)));
            rest
        };
    }
    tokens
}

/// Returns the text up to a closing quote, and what follows that.
fn unquote(text: &str, quote: char) -> (String, &str) {
    let (mut content, mut characters) = (String::new(), text.chars());
    while let Some(character) = characters.next() {
        let is_doubled = character == quote && characters.as_str().starts_with(quote);
        if is_doubled || (character == '\\' && quote != '`') {
            content.extend(characters.next());
        } else if character == quote {
            break;
        } else {
            content.push(character);
        }
    }
    (content, characters.as_str())
}
