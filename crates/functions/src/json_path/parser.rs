//! The parser of paths.

use bigdecimal::BigDecimal;

use super::item::Item;
use super::methods::number_of;
use super::syntax::{
    Accessor, LAST_LEVEL, LikeRegex, METHODS, Method, Node, OPERATORS, Operator, Path, Precedence,
};
use crate::error::{Error, Result, invalid_text, with_state};
use crate::limits::PATH_NODES_MAX;
use crate::regexp::{POSTGRESQL_SYNTAX, Pattern};

const TIME_METHODS: [&str; 6] =
    ["date", "datetime", "time", "time_tz", "timestamp", "timestamp_tz"];

pub(crate) fn parse(text: &str) -> Result<Path> {
    if text.trim().is_empty() {
        return Err(invalid_text(format!("invalid input syntax for type jsonpath: {text:?}")));
    }
    let mut parser = Parser { rest: text, nodes: 0, filters: 0, subscripts: 0 };
    let is_strict = !parser.eat_word("lax") && parser.eat_word("strict");
    let root = parser.operation(Precedence::Lowest)?;
    parser.skip();
    if parser.rest.is_empty() { Ok(Path { is_strict, root }) } else { Err(parser.unexpected()) }
}

fn is_in_word(symbol: char) -> bool {
    !symbol.is_ascii_whitespace() && !"?%$.[]{}()|&!=<>@#,*:-+/\\\"".contains(symbol)
}

struct Parser<'a> {
    rest: &'a str,
    nodes: usize,
    /// The enclosing filters and subscripts, within which `@` and `last` are valid.
    filters: usize,
    subscripts: usize,
}

impl<'a> Parser<'a> {
    fn unexpected(&self) -> Error {
        let place = match self.rest.trim_start() {
            "" => "at end".to_owned(),
            rest => format!("at or near {:?}", String::from_iter(rest.chars().take(20))),
        };
        with_state("42601", format!("syntax error {place} of jsonpath input"))
    }

    fn count(&mut self) -> Result<()> {
        self.nodes += 1;
        if self.nodes <= PATH_NODES_MAX {
            return Ok(());
        }
        let what = "operators, accessors and parentheses";
        Err(with_state("54001", format!("a JSON path has at most {PATH_NODES_MAX} {what}")))
    }

    fn skip(&mut self) {
        self.rest = self.rest.trim_ascii_start();
        while let Some((_, rest)) = self.rest.strip_prefix("/*").and_then(|it| it.split_once("*/"))
        {
            self.rest = rest.trim_ascii_start();
        }
    }

    fn eat(&mut self, symbols: &str) -> bool {
        self.skip();
        self.rest.strip_prefix(symbols).map(|rest| self.rest = rest).is_some()
    }

    fn expect(&mut self, symbols: &str) -> Result<()> {
        if self.eat(symbols) { Ok(()) } else { Err(self.unexpected()) }
    }

    fn peek_word(&mut self) -> &'a str {
        self.skip();
        self.rest.split(|it| !is_in_word(it)).next().unwrap_or_default()
    }

    fn eat_word(&mut self, word: &str) -> bool {
        let is_next = self.peek_word().eq_ignore_ascii_case(word);
        self.rest = &self.rest[if is_next { word.len() } else { 0 }..];
        is_next
    }

    fn expect_word(&mut self, word: &str) -> Result<()> {
        if self.eat_word(word) { Ok(()) } else { Err(self.unexpected()) }
    }

    /// Reads characters and escapes, as long as the characters belong to the text.
    fn text(&mut self, belongs: fn(char) -> bool) -> Result<String> {
        let mut units = Vec::new();
        while let Some(symbol) = self.rest.chars().next().filter(|it| *it == '\\' || belongs(*it)) {
            self.rest = &self.rest[symbol.len_utf8()..];
            let code = if symbol == '\\' { self.escaped() } else { Some(symbol.into()) };
            match code.filter(|it| *it != 0).map(|it| (char::from_u32(it), u16::try_from(it))) {
                Some((Some(symbol), _)) => {
                    units.extend_from_slice(symbol.encode_utf16(&mut [0; 2]))
                }
                Some((None, Ok(surrogate))) => units.push(surrogate),
                _ => return Err(self.unexpected()),
            }
        }
        String::from_utf16(&units).or(Err(invalid_text("an unpaired surrogate in jsonpath input")))
    }

    fn escaped(&mut self) -> Option<u32> {
        let letter = self.rest.chars().next()?;
        self.rest = &self.rest[letter.len_utf8()..];
        let digits;
        (digits, self.rest) = match letter {
            'u' if self.rest.starts_with('{') => self.rest[1..].split_once('}')?,
            'u' => self.rest.split_at_checked(4)?,
            'x' => self.rest.split_at_checked(2)?,
            _ => {
                let control = "btnvfr".chars().zip(8..).find(|it| it.0 == letter);
                return Some(control.map_or(letter.into(), |it| it.1));
            }
        };
        u32::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'))
    }

    fn string(&mut self) -> Result<String> {
        self.expect("\"")?;
        let text = self.text(|it| it != '"')?;
        self.expect("\"").map(|()| text)
    }

    /// Reads a key, or the name of a variable. Returns `None` if there is none.
    fn name(&mut self) -> Result<Option<String>> {
        match self.rest.starts_with('"') {
            true => self.string().map(Some),
            false => Ok(Some(self.text(is_in_word)?).filter(|it| !it.is_empty())),
        }
    }

    fn number(&mut self) -> Result<BigDecimal> {
        self.skip();
        let (mut previous, mut has_point) = (' ', false);
        let is_decimal = !self.rest.get(..2).is_some_and(|it| it.eq_ignore_ascii_case("0x"));
        let belongs = |symbol: &char| {
            let follows_exponent = matches!(std::mem::replace(&mut previous, *symbol), 'e' | 'E');
            has_point |= follows_exponent;
            match symbol {
                '.' => !std::mem::replace(&mut has_point, true),
                '+' | '-' => follows_exponent && is_decimal,
                _ => is_in_word(*symbol),
            }
        };
        let length = self.rest.chars().take_while(belongs).map(char::len_utf8).sum();
        let (digits, rest) = self.rest.split_at(length);
        let has_leading_zero = matches!(digits.as_bytes(), [b'0', b'0'..=b'9' | b'_', ..]);
        let number = number_of(digits).filter(|_| !has_leading_zero);
        let number = number.ok_or_else(|| self.unexpected())?;
        self.rest = rest;
        Ok(number)
    }

    fn integer<T: std::str::FromStr>(&mut self) -> Result<T> {
        let word = self.peek_word();
        let integer = word.parse().or(Err(self.unexpected()))?;
        self.rest = &self.rest[word.len()..];
        Ok(integer)
    }

    fn checked(&self, node: Node, is_predicate: bool) -> Result<Node> {
        if node.is_predicate() == is_predicate { Ok(node) } else { Err(self.unexpected()) }
    }

    fn operand(&mut self, outer: Precedence, is_predicate: bool) -> Result<Node> {
        let node = self.operation(outer)?;
        self.checked(node, is_predicate)
    }

    /// Reads the operators that bind more tightly than an outer one.
    fn operation(&mut self, outer: Precedence) -> Result<Node> {
        let mut left = self.prefixed()?;
        loop {
            let takes_comparison = outer < Precedence::Comparison;
            let found = OPERATORS.iter().find(|it| outer < it.1.precedence() && self.eat(it.0));
            left = match found {
                Some(&(_, operator)) => {
                    self.count()?;
                    let is_logical = operator.precedence() < Precedence::Comparison;
                    let left = self.checked(left, is_logical)?;
                    let right = self.operand(operator.precedence(), is_logical)?;
                    Node::Binary(operator, Box::new([left, right]))
                }
                None if takes_comparison && self.eat_word("starts") => self.starts_with(left)?,
                None if takes_comparison && self.eat_word("like_regex") => self.like_regex(left)?,
                None => return Ok(left),
            };
        }
    }

    fn starts_with(&mut self, whole: Node) -> Result<Node> {
        self.expect_word("with")?;
        match (self.checked(whole, false)?, self.primary()?) {
            (whole, start @ (Node::Variable(_) | Node::Literal(Item::Text(_)))) => {
                Ok(Node::Binary(Operator::StartsWith, Box::new([whole, start])))
            }
            _ => Err(self.unexpected()),
        }
    }

    fn like_regex(&mut self, operand: Node) -> Result<Node> {
        let (operand, written) = (self.checked(operand, false)?, self.string()?);
        let given = if self.eat_word("flag") { self.string()? } else { String::new() };
        if !given.chars().all(|it| "ismxq".contains(it)) {
            return Err(with_state("42601", format!("invalid flags of like_regex: {given:?}")));
        }
        if given.contains('x') && !given.contains('q') {
            return Err(with_state("0A000", "the flag \"x\" of like_regex is not supported"));
        }
        let mut options = given.replace(['s', 'm', 'x'], "");
        options.push(match (given.contains('s'), given.contains('m')) {
            (false, false) => 'p',
            (false, true) => 'n',
            (true, false) => 's',
            (true, true) => 'w',
        });
        let pattern = Pattern::new(&format!("{POSTGRESQL_SYNTAX}{written}"), &options)?;
        let flags = "ismxq".chars().filter(|it| given.contains(*it)).collect();
        Ok(Node::LikeRegex(Box::new(LikeRegex { operand, written, flags, pattern })))
    }

    fn parenthesized(&mut self, is_predicate: bool) -> Result<Node> {
        self.count()?;
        self.expect("(")?;
        let node = self.operand(Precedence::Lowest, is_predicate)?;
        self.expect(")").map(|()| node)
    }

    fn prefixed(&mut self) -> Result<Node> {
        let is_minus = self.eat("-");
        if is_minus || self.eat("+") {
            self.count()?;
            return Ok(match self.operand(Precedence::Sign, false)? {
                Node::Literal(Item::Number(it)) if is_minus => Node::Literal((-&*it).into()),
                number @ Node::Literal(Item::Number(_)) => number,
                other => Node::Signed { is_minus, operand: Box::new(other) },
            });
        }
        let is_negated = self.eat("!");
        let node = match (self.eat_word("exists"), is_negated) {
            (true, _) => Node::Exists(Box::new(self.parenthesized(false)?)),
            (false, true) => self.parenthesized(true)?,
            (false, false) => return self.accessed(),
        };
        Ok(if is_negated { Node::Not(Box::new(node)) } else { node })
    }

    fn accessed(&mut self) -> Result<Node> {
        let start = match self.eat("(") {
            true => {
                self.count()?;
                let inner = self.operation(Precedence::Lowest)?;
                self.expect(")")?;
                if inner.is_predicate() && self.eat_word("is") {
                    return self.expect_word("unknown").map(|()| Node::IsUnknown(Box::new(inner)));
                }
                inner
            }
            false => self.primary()?,
        };
        let mut accessors = Vec::new();
        while let Some(accessor) = self.accessor()? {
            accessors.push(accessor);
        }
        Ok(if accessors.is_empty() { start } else { Node::Accessed(Box::new(start), accessors) })
    }

    fn primary(&mut self) -> Result<Node> {
        let misplaced = |message| Err(with_state("42601", message));
        let literal = match self.peek_word() {
            word @ ("null" | "true" | "false") if self.eat_word(word) => match word {
                "null" => Item::Null,
                _ => Item::Boolean(word == "true"),
            },
            _ if self.eat("$") => return Ok(self.name()?.map_or(Node::Root, Node::Variable)),
            _ if self.eat("@") => match self.filters {
                0 => return misplaced("@ is not allowed in root expressions"),
                _ => return Ok(Node::Current),
            },
            _ if self.eat_word("last") => match self.subscripts {
                0 => return misplaced("LAST is allowed only in array subscripts"),
                _ => return Ok(Node::Last),
            },
            _ if self.rest.starts_with('"') => Item::Text(self.string()?.into()),
            _ => self.number()?.into(),
        };
        Ok(Node::Literal(literal))
    }

    fn accessor(&mut self) -> Result<Option<Accessor>> {
        let Some(first) = [".", "[", "?"].into_iter().find(|it| self.eat(it)) else {
            return Ok(None);
        };
        self.count()?;
        Ok(Some(match first {
            "." if self.eat("**") => Accessor::Descendants(self.levels()?),
            "." if self.eat("*") => Accessor::Members,
            "." => self.member()?,
            "[" if self.eat("*") => self.expect("]").map(|()| Accessor::Elements)?,
            "[" => self.subscripts()?,
            _ => {
                self.filters += 1;
                let predicate = self.parenthesized(true)?;
                self.filters -= 1;
                Accessor::Filter(predicate)
            }
        }))
    }

    fn levels(&mut self) -> Result<[u32; 2]> {
        if !self.eat("{") {
            return Ok([0, LAST_LEVEL]);
        }
        let level = |it: &mut Self| if it.eat_word("last") { Ok(LAST_LEVEL) } else { it.integer() };
        let first = level(self)?;
        let last = if self.eat_word("to") { level(self)? } else { first };
        self.expect("}").map(|()| [first, last])
    }

    fn subscripts(&mut self) -> Result<Accessor> {
        let mut all = Vec::new();
        self.subscripts += 1;
        while all.is_empty() || self.eat(",") {
            let first = self.operand(Precedence::Lowest, false)?;
            let last = self.eat_word("to").then(|| self.operand(Precedence::Lowest, false));
            all.push((first, last.transpose()?));
        }
        self.subscripts -= 1;
        self.expect("]").map(|()| Accessor::Subscripts(all))
    }

    fn member(&mut self) -> Result<Accessor> {
        let word = self.peek_word().to_ascii_lowercase();
        let name = self.name()?.filter(|_| !word.starts_with(|it: char| it.is_ascii_digit()));
        let name = name.ok_or_else(|| self.unexpected())?;
        if !self.eat("(") {
            return Ok(Accessor::Member(name));
        }
        if TIME_METHODS.contains(&word.as_str()) {
            let message = format!("the method .{word}() of a JSON path is not supported");
            return Err(with_state("0A000", message + "; cast the result in SQL"));
        }
        let method = METHODS.iter().find(|it| it.0 == word).ok_or_else(|| self.unexpected())?.1;
        let mut arguments = Vec::new();
        while !self.eat(")") {
            if method != Method::Decimal
                || !(arguments.is_empty() || (arguments.len() == 1 && self.eat(",")))
            {
                return Err(self.unexpected());
            }
            let sign = if !self.eat("+") && self.eat("-") { -1 } else { 1 };
            arguments.push(sign * self.integer::<i64>()?);
        }
        Ok(Accessor::Method(method, arguments))
    }
}
