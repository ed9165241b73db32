//! Tokenizing, and positions in a text.

use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};

use super::error::Error;
use super::limits::{self, check_bytes};

/// The dialect of every statement.
pub(super) const DIALECT: PostgreSqlDialect = PostgreSqlDialect {};

/// pgvector's operator for the L1 distance.
const L1_DISTANCE: &str = "<+>";

/// Splits a text into tokens, within the limits of a statement.
pub(super) fn tokenize(text: &str) -> Result<Vec<TokenWithSpan>, Error> {
    check_bytes(text)?;
    let tokens = tokens_of(text)?;
    limits::check_tokens(&tokens)?;
    Ok(tokens)
}

/// Returns the tokens of a text that may hold several statements, each of which is checked when it
/// is parsed.
pub(super) fn tokens_of(text: &str) -> Result<Vec<TokenWithSpan>, Error> {
    let mut tokenizer = Tokenizer::new(&DIALECT, text);
    let tokens = tokenizer.tokenize_with_location().map_err(|error| Error::Syntax {
        message: error.message,
        line: error.location.line,
        column: error.location.column,
    })?;
    let tokens = if text.contains(L1_DISTANCE) { join_l1_operators(tokens) } else { tokens };
    let is_open =
        |digits: &str| digits.split('_').skip(1).any(|it| !it.starts_with(char::is_numeric));
    if let Some(TokenWithSpan { token, span }) =
        tokens.iter().find(|it| matches!(&it.token, Token::Number(digits, _) if is_open(digits)))
    {
        let message = format!("an underscore must be between two digits, found: {token}");
        return Err(Error::Syntax { message, line: span.start.line, column: span.start.column });
    }
    let tokens = with_plain_numbers(tokens);
    Ok(if tokens.iter().any(|it| signed(it).is_some()) { split_signs(tokens) } else { tokens })
}

/// Removes the underscores from numbers, and makes one token of each in base 2, 8 or 16. One in base
/// 16 keeps its text, because the default dialect takes it for bytes.
fn with_plain_numbers(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    tokens.dedup_by(|next, first| {
        let (Token::Number(digits, _), Token::Word(word)) = (&mut first.token, &next.token) else {
            return false;
        };
        let (radix, rest) = match word.value.split_at_checked(1) {
            // The tokenizer ends an exponent at an underscore.
            Some(("_", rest))
                if rest.replace('_', "").parse::<u16>().is_ok() && word.quote_style.is_none() =>
            {
                digits.push_str(rest);
                first.span.end = next.span.end;
                return true;
            }
            _ if digits != "0" || word.quote_style.is_some() => return false,
            Some(("b" | "B", rest)) => (2, rest),
            Some(("o" | "O", rest)) => (8, rest),
            Some(("X", rest)) => (16, rest),
            _ => return false,
        };
        let Ok(number) = u128::from_str_radix(&rest.replace('_', ""), radix) else { return false };
        (*digits, first.span.end) = (number.to_string(), next.span.end);
        true
    });
    for TokenWithSpan { token, span } in &mut tokens {
        if let Token::Number(digits, _) = token {
            digits.retain(|it| it != '_');
        } else if let Token::HexStringLiteral(digits) = token
            && span.end.column.wrapping_sub(span.start.column) == digits.len() as u64 + 2
        {
            *token = Token::Number(format!("0x{}", digits.replace('_', "")), false);
        }
    }
    tokens
}

/// Returns the operator and the sign of `>=-` or the like, which the tokenizer takes for one.
fn signed(token: &TokenWithSpan) -> Option<[Token; 2]> {
    use Token::{Arrow, Gt, GtEq, LongArrow, Lt, LtEq, Minus, Neq, Plus, ShiftLeft, ShiftRight};
    let Token::CustomBinaryOperator(text) = &token.token else { return None };
    let operators = [Arrow, Gt, GtEq, LongArrow, Lt, LtEq, Minus, Neq, ShiftLeft, ShiftRight];
    let mut pairs = operators.into_iter().flat_map(|it| [[it.clone(), Minus], [it, Plus]]);
    pairs.find(|[operator, sign]| *text == format!("{operator}{sign}"))
}

fn split_signs(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let split = |token: TokenWithSpan| {
        let Some([operator, sign]) = signed(&token) else { return vec![token] };
        let (start, end) = (token.span.start, token.span.end);
        let middle = Location::new(end.line, end.column - 1);
        vec![TokenWithSpan::at(operator, start, middle), TokenWithSpan::at(sign, middle, end)]
    };
    tokens.into_iter().flat_map(split).collect()
}

/// Makes one token of each `<+>`, which the tokenizer splits into three.
fn join_l1_operators(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut joined: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for token in tokens {
        match joined.as_mut_slice() {
            [.., first, second]
                if [&first.token, &second.token, &token.token]
                    == [&Token::Lt, &Token::Plus, &Token::Gt] =>
            {
                first.token = Token::CustomBinaryOperator(L1_DISTANCE.to_owned());
                first.span.end = token.span.end;
                joined.pop();
            }
            _ => joined.push(token),
        }
    }
    joined
}

pub(super) fn without_whitespace(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    tokens.retain(|it| !matches!(it.token, Token::Whitespace(_)));
    tokens
}

/// Returns tokens without the semicolons at their end.
pub(super) fn unterminated(tokens: &[TokenWithSpan]) -> &[TokenWithSpan] {
    &tokens[..tokens.iter().rposition(|it| it.token != Token::SemiColon).map_or(0, |last| last + 1)]
}

/// Returns the tokens of a text that a cursor reads.
pub(super) fn words(text: &str) -> Result<Vec<TokenWithSpan>, Error> {
    let mut tokens = without_whitespace(tokenize(text)?);
    tokens.truncate(unterminated(&tokens).len());
    Ok(tokens)
}

/// Returns the token as an unquoted keyword.
pub(super) fn keyword(token: &TokenWithSpan) -> Option<Keyword> {
    let Token::Word(word) = &token.token else { return None };
    word.quote_style.is_none().then_some(word.keyword)
}

pub(super) fn end_of(tokens: &[TokenWithSpan]) -> Location {
    tokens.last().map_or(Location::new(1, 1), |token| token.span.end)
}

/// Returns the byte offsets of ascending locations in a text.
pub(super) fn offsets(text: &str, places: impl Iterator<Item = Location>) -> Vec<usize> {
    let mut places = places.peekable();
    let mut found = Vec::new();
    let mut at = Location::new(1, 1);
    for (offset, letter) in text.char_indices() {
        while places.next_if(|place| *place == at).is_some() {
            found.push(offset);
        }
        at = match letter {
            '\n' => Location::new(at.line + 1, 1),
            _ => Location::new(at.line, at.column + 1),
        };
    }
    found.extend(places.map(|_| text.len()));
    found
}
