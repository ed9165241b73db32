//! The parser of PostgreSQL's advanced regular expressions.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use regex::escape;

use super::invalid;
use super::syntax::{Anchor, Members, Node, Options, Preference, Repeat, Set, Tree};
use crate::error::Result;
use crate::limits::{CLASSES_MAX, PATTERN_BYTES_MAX, PATTERN_DEPTH_MAX};

/// The largest number in `{m,n}`.
const REPETITIONS_MAX: usize = 255;
const BAD_ESCAPE: &str = r"invalid escape \ sequence";
const BAD_RANGE: &str = "invalid character range";

/// A space that does not break a line is no white space.
const SPACE: &str = r"[\s&&[^\x{85}\x{A0}\x{2007}\x{202F}]]";

/// Returns a class in Rust's syntax, with the members that it has in the locale `C.UTF-8`.
fn class(name: &str) -> Option<String> {
    Some(match name {
        "alnum" => r"[\p{Alphabetic}\p{Nd}]".to_owned(),
        "alpha" => r"[\p{Alphabetic}\p{Nd}&&[^0-9]]".to_owned(),
        "ascii" => r"[\x00-\x7F]".to_owned(),
        "blank" => r"[\t ]".to_owned(),
        "cntrl" => r"\p{Cc}".to_owned(),
        "digit" => "[0-9]".to_owned(),
        "graph" => format!("[{}&&[^{SPACE}]]", class("print")?),
        "lower" => r"[\p{Lowercase}ǅǈǋǲ]".to_owned(),
        "print" => r"[^\p{Cc}\p{Cn}\p{Zl}\p{Zp}]".to_owned(),
        "punct" => format!("[{}&&[^{}]]", class("graph")?, class("alnum")?),
        "space" => SPACE.to_owned(),
        "upper" => r"[\p{Uppercase}\p{Lt}]".to_owned(),
        "word" => r"[\p{Alphabetic}\p{Nd}_]".to_owned(),
        "xdigit" => "[0-9A-Fa-f]".to_owned(),
        _ => return None,
    })
}

pub(super) fn parse(pattern: &str, options: Options) -> Result<Tree> {
    if PATTERN_BYTES_MAX < pattern.len() {
        return Err(invalid(format!("it is longer than {PATTERN_BYTES_MAX} bytes")));
    }
    let mut parser = Parser {
        rest: pattern,
        options,
        closed: Vec::new(),
        depth: 0,
        looks: 0,
        members: RefCell::default(),
    };
    parser.prefixes()?;
    let root = match parser.options.is_literal {
        true => Node::Sequence(parser.rest.chars().map(|it| parser.literal(it)).collect()),
        false => parser.alternatives()?,
    };
    if !parser.options.is_literal && !parser.rest.is_empty() {
        return Err(invalid("parentheses () not balanced"));
    }
    if CLASSES_MAX < parser.members.borrow().keys().filter(|it| it.0.starts_with('[')).count() {
        return Err(invalid(format!(
            "it has more than {CLASSES_MAX} different bracket expressions"
        )));
    }
    Ok(Tree { root, groups: parser.closed.len(), ignores_case: parser.options.ignores_case })
}

/// What an escape, or a member of a bracket expression, stands for.
enum Item {
    Symbol(char),
    Class(String),
    Other(Node),
}

struct Parser<'a> {
    rest: &'a str,
    options: Options,
    /// For each group so far, whether it has ended.
    closed: Vec<bool>,
    depth: usize,
    /// The enclosing look-around constraints, within which no group captures.
    looks: usize,
    /// By the text of a set, and whether that ignores case.
    members: RefCell<BTreeMap<(String, Option<bool>), Members>>,
}

impl<'a> Parser<'a> {
    fn eat(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    fn next(&mut self) -> Option<char> {
        let mut symbols = self.rest.chars();
        let first = symbols.next();
        self.rest = symbols.as_str();
        first
    }

    fn digits(&mut self, radix: u32, count_max: usize) -> &'a str {
        let count = self.rest.chars().take(count_max).take_while(|it| it.is_digit(radix)).count();
        let digits;
        (digits, self.rest) = self.rest.split_at(count);
        digits
    }

    /// Reads `***=`, `***:` and options such as `(?i)`.
    fn prefixes(&mut self) -> Result<()> {
        if self.options.is_literal || self.eat("***=") {
            self.options.is_literal = true;
            return Ok(());
        }
        self.eat("***:");
        if let Some(inside) = self.rest.strip_prefix("(?")
            && inside.starts_with(char::is_alphabetic)
        {
            let bad = || invalid("invalid embedded option");
            let flags;
            (flags, self.rest) = inside.split_once(')').ok_or_else(bad)?;
            self.options = flags.chars().try_fold(self.options, Options::with).or(Err(bad()))?;
        }
        Ok(())
    }

    /// Skips comments, and white space in the expanded syntax.
    fn skip(&mut self) {
        loop {
            if self.options.is_expanded {
                self.rest = self.rest.trim_start();
            }
            let end = match () {
                () if self.eat("(?#") => ')',
                () if self.options.is_expanded && self.eat("#") => '\n',
                () => return,
            };
            self.rest = self.rest.split_once(end).map_or("", |it| it.1);
        }
    }

    fn set(&self, source: String) -> Node {
        let key = (source.clone(), self.options.ignores_case);
        let members = Rc::clone(self.members.borrow_mut().entry(key).or_default());
        Node::Set(Set::new(source, self.options, members))
    }

    fn literal(&self, symbol: char) -> Node {
        self.set(escape(symbol.encode_utf8(&mut [0; 4])))
    }

    fn alternatives(&mut self) -> Result<Node> {
        let mut all = vec![self.sequence()?];
        while self.eat("|") {
            all.push(self.sequence()?);
        }
        Ok(if all.len() == 1 { all.remove(0) } else { Node::Alternatives(all) })
    }

    fn sequence(&mut self) -> Result<Node> {
        let mut all = Vec::new();
        self.skip();
        while !self.rest.is_empty() && !self.rest.starts_with(['|', ')']) {
            let atom = self.atom()?;
            self.skip();
            all.push(match atom {
                Node::Anchor(_) | Node::Look { .. } => atom,
                _ => self.quantified(atom)?,
            });
            self.skip();
        }
        Ok(Node::Sequence(all))
    }

    /// Reads the brace of a bound. One that no digit follows is an ordinary character.
    fn opens_bound(&mut self) -> bool {
        let Some(mut inside) = self.rest.strip_prefix('{') else { return false };
        if self.options.is_expanded {
            inside = inside.trim_start();
        }
        inside.starts_with(|it: char| it.is_ascii_digit()).then(|| self.rest = inside).is_some()
    }

    fn quantified(&mut self, body: Node) -> Result<Node> {
        let (min, max, is_fixed) = match () {
            () if self.eat("*") => (0, None, false),
            () if self.eat("+") => (1, None, false),
            () if self.eat("?") => (0, Some(1), false),
            () if self.opens_bound() => self.bound()?,
            () => return Ok(body),
        };
        let preference = if self.eat("?") { Preference::Shortest } else { Preference::Longest };
        let preference = (!is_fixed).then_some(preference);
        Ok(Node::Repeat(Box::new(Repeat { body, min, max, preference })))
    }

    /// Returns the least and the most repetitions, and whether they are written as one number.
    fn bound(&mut self) -> Result<(usize, Option<usize>, bool)> {
        let (inside, rest) =
            self.rest.split_once('}').ok_or_else(|| invalid("braces {} not balanced"))?;
        self.rest = rest;
        let bad = || invalid("invalid repetition count(s)");
        let count = |text: &str| {
            let text = if self.options.is_expanded { text.trim() } else { text };
            let count = text.parse().ok().filter(|_| !text.starts_with('+'));
            count.filter(|it| *it <= REPETITIONS_MAX).ok_or_else(bad)
        };
        match inside.split_once(',') {
            None => count(inside).map(|it| (it, Some(it), true)),
            Some((min, max)) if max.trim().is_empty() => Ok((count(min)?, None, false)),
            Some((min, max)) if count(max)? < count(min)? => Err(bad()),
            Some((min, max)) => Ok((count(min)?, Some(count(max)?), false)),
        }
    }

    fn atom(&mut self) -> Result<Node> {
        if self.rest.starts_with(['*', '+', '?']) || self.opens_bound() {
            return Err(invalid("quantifier operand invalid"));
        }
        let Options { stops_at_newline, anchors_at_newline: by_line, .. } = self.options;
        Ok(match self.next().expect("the pattern has not ended") {
            '(' => self.group()?,
            '[' if self.eat("[:<:]]") => Node::Anchor(Anchor::WordStart),
            '[' if self.eat("[:>:]]") => Node::Anchor(Anchor::WordEnd),
            '[' => self.brackets()?,
            '.' => self.set(if stops_at_newline { "." } else { "(?s:.)" }.to_owned()),
            '^' => Node::Anchor(if by_line { Anchor::LineStart } else { Anchor::TextStart }),
            '$' => Node::Anchor(if by_line { Anchor::LineEnd } else { Anchor::TextEnd }),
            '\\' => match self.escaped()? {
                Item::Symbol(symbol) => self.literal(symbol),
                Item::Class(source) => self.set(source),
                Item::Other(node) => node,
            },
            symbol => self.literal(symbol),
        })
    }

    fn group(&mut self) -> Result<Node> {
        if PATTERN_DEPTH_MAX <= self.depth {
            return Err(invalid(format!("it nests deeper than {PATTERN_DEPTH_MAX} levels")));
        }
        let look = ["?=", "?!", "?<=", "?<!"].into_iter().find(|it| self.eat(it));
        let captures = look.is_none() && !self.eat("?:") && self.looks == 0;
        let number = captures.then(|| {
            self.closed.push(false);
            self.closed.len()
        });
        let outer = (self.depth, self.looks);
        (self.depth, self.looks) = (self.depth + 1, self.looks + usize::from(look.is_some()));
        let body = Box::new(self.alternatives()?);
        (self.depth, self.looks) = outer;
        if !self.eat(")") {
            return Err(invalid("parentheses () not balanced"));
        }
        if let Some(number) = number {
            self.closed[number - 1] = true;
        }
        Ok(match look {
            Some(it) => {
                Node::Look { is_ahead: !it.contains('<'), is_negated: it.contains('!'), body }
            }
            None => Node::Group(number, body),
        })
    }

    fn escaped(&mut self) -> Result<Item> {
        if self.rest.starts_with(|it: char| it.is_ascii_digit()) {
            return self.numbered();
        }
        let anchor = |it| Ok(Item::Other(Node::Anchor(it)));
        let letter = self.next().ok_or_else(|| invalid(BAD_ESCAPE))?;
        let symbol = match letter {
            'A' => return anchor(Anchor::TextStart),
            'Z' => return anchor(Anchor::TextEnd),
            'm' => return anchor(Anchor::WordStart),
            'M' => return anchor(Anchor::WordEnd),
            'y' => return anchor(Anchor::Boundary),
            'Y' => return anchor(Anchor::NoBoundary),
            'd' | 'D' | 's' | 'S' | 'w' | 'W' => {
                let mut names = ["digit", "space", "word"].into_iter();
                let name = names.find(|it| it.starts_with(letter.to_ascii_lowercase()));
                let members = name.and_then(class).expect("each has a class");
                let is_negated = letter.is_ascii_uppercase();
                return Ok(Item::Class(if is_negated { format!("[^{members}]") } else { members }));
            }
            'a' => Some('\x07'),
            'b' => Some('\x08'),
            'B' => Some('\\'),
            'c' => self.next().and_then(|it| char::from_u32(u32::from(it) & 0x1f)),
            'e' => Some('\x1b'),
            'f' => Some('\x0c'),
            'n' => Some('\n'),
            'r' => Some('\r'),
            't' => Some('\t'),
            'v' => Some('\x0b'),
            'u' => self.hexadecimal(4, 4),
            'U' => self.hexadecimal(8, 8),
            'x' => self.hexadecimal(1, REPETITIONS_MAX),
            _ => Some(letter).filter(|it| !it.is_ascii_alphanumeric()),
        };
        symbol.map(Item::Symbol).ok_or_else(|| invalid(BAD_ESCAPE))
    }

    fn hexadecimal(&mut self, count_min: usize, count_max: usize) -> Option<char> {
        let digits = Some(self.digits(16, count_max)).filter(|it| count_min <= it.len())?;
        char::from_u32(u32::from_str_radix(digits, 16).ok()?)
    }

    /// Reads a back reference. Digits that begin with zero, or number no group, are octal.
    fn numbered(&mut self) -> Result<Item> {
        let before = self.rest;
        let digits = self.digits(10, usize::MAX);
        let group = digits.parse::<usize>().ok().filter(|_| !digits.starts_with('0'));
        if let Some(group) = group.filter(|it| digits.len() == 1 || *it <= self.closed.len()) {
            return match self.closed.get(group - 1) {
                Some(true) if self.looks == 0 => {
                    let ignores_case = self.options.ignores_case == Some(true);
                    Ok(Item::Other(Node::Reference { group, ignores_case }))
                }
                _ => Err(invalid("invalid backreference number")),
            };
        }
        self.rest = before;
        let count = if before.starts_with(['0', '1', '2', '3']) { 3 } else { 2 };
        let code = u8::from_str_radix(self.digits(8, count), 8).or(Err(invalid(BAD_ESCAPE)))?;
        Ok(Item::Symbol(code.into()))
    }

    fn brackets(&mut self) -> Result<Node> {
        let is_negated = self.eat("^");
        let mut members = String::new();
        let quoted = |it: char| format!(r"\x{{{:X}}}", u32::from(it));
        while members.is_empty() || !self.eat("]") {
            let first = self.member()?;
            let is_range = !self.rest.starts_with("-]") && self.eat("-");
            match (first, is_range.then(|| self.member()).transpose()?) {
                (Item::Symbol(only), None) => members.push_str(&quoted(only)),
                (Item::Class(source), None) => members.push_str(&source),
                (Item::Symbol(first), Some(Item::Symbol(last))) if first <= last => {
                    members.push_str(&format!("{}-{}", quoted(first), quoted(last)));
                }
                (Item::Other(_), _) => return Err(invalid(BAD_ESCAPE)),
                _ => return Err(invalid(BAD_RANGE)),
            }
            if is_range && self.rest.starts_with('-') && !self.rest.starts_with("-]") {
                return Err(invalid(BAD_RANGE));
            }
        }
        Ok(self.set(match is_negated {
            true if self.options.stops_at_newline => format!(r"[^{members}\n]"),
            true => format!("[^{members}]"),
            false => format!("[{members}]"),
        }))
    }

    fn member(&mut self) -> Result<Item> {
        let unbalanced = || invalid("brackets [] not balanced");
        match self.next().ok_or_else(unbalanced)? {
            '\\' => self.escaped(),
            '[' if let Some(mark) = [":", ".", "="].into_iter().find(|it| self.eat(it)) => {
                let name;
                (name, self.rest) =
                    self.rest.split_once(&format!("{mark}]")).ok_or_else(unbalanced)?;
                if mark != ":" {
                    let only = name.parse().map(Item::Symbol);
                    return only.or(Err(invalid("invalid collating element")));
                }
                let has_case = matches!(name, "lower" | "upper");
                let is_folded = has_case && self.options.ignores_case == Some(true);
                let members = class(if is_folded { "alpha" } else { name });
                members.map(Item::Class).ok_or_else(|| invalid("invalid character class"))
            }
            symbol => Ok(Item::Symbol(symbol)),
        }
    }
}
