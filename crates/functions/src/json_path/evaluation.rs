//! The evaluation of a path. Each item passes through all accessors before the next one does, so a
//! search for the first item can stop early.

use std::cmp::Ordering;
use std::rc::Rc;

use bigdecimal::{BigDecimal, ToPrimitive as _};

use super::item::{Item, no_object_id};
use super::methods::{arithmetic, converted};
use super::syntax::{Accessor, LAST_LEVEL, Method, Node, Operator, Path, Precedence};
use crate::budget::Budget;
use crate::error::{Error, Result, with_state};
use crate::limits::POSITIONS_MAX;

/// The items of a path, up to the error that ended it. The caller may ignore that error.
pub(crate) struct Outcome {
    pub(crate) items: Vec<Item>,
    pub(crate) error: Option<Error>,
}

/// Evaluates a path. With `needs_all` false, a lax one stops at its first item.
pub(crate) fn evaluate(
    path: &Path,
    [root, variables]: [&Item; 2],
    needs_all: bool,
    budget: &Budget<'_>,
) -> Result<Outcome> {
    let is_lax = !path.is_strict;
    let scope = Scope {
        root,
        variables,
        budget,
        current: root,
        last: 0,
        is_lax,
        ignores_structure: is_lax,
    };
    let mut items = Vec::new();
    let flow = match needs_all || !is_lax {
        true => scope.each(&path.root, &mut |item| keep(&mut items, item)),
        false => scope.first(&path.root).map(|item| items.extend(item)),
    };
    match flow {
        Ok(()) | Err(Stop::Found) => Ok(Outcome { items, error: None }),
        Err(Stop::Mismatch(error)) => Ok(Outcome { items, error: Some(error) }),
        Err(Stop::Failure(error)) => Err(error),
    }
}

enum Stop {
    /// No further item is needed.
    Found,
    /// The document does not fit the path. A predicate is then unknown.
    Mismatch(Error),
    /// An error that is always reported.
    Failure(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failure(error)
    }
}

type Flow<T = ()> = std::result::Result<T, Stop>;
type Sink<'s> = dyn FnMut(&Item) -> Flow + 's;

fn mismatch<T>(sqlstate: &'static str, message: impl Into<String>) -> Flow<T> {
    Err(Stop::Mismatch(with_state(sqlstate, message)))
}

fn keep(items: &mut Vec<Item>, item: &Item) -> Flow {
    items.push(item.clone());
    if items.len() <= POSITIONS_MAX / 4 { Ok(()) } else { Err(Error::TooLarge.into()) }
}

/// Turns a mismatch into `None`.
fn known<T>(flow: Flow<T>) -> Flow<Option<T>> {
    if let Err(Stop::Mismatch(_)) = flow { Ok(None) } else { flow.map(Some) }
}

#[derive(Clone, Copy)]
struct Scope<'a> {
    root: &'a Item,
    variables: &'a Item,
    budget: &'a Budget<'a>,
    current: &'a Item,
    /// The last subscript of the innermost array.
    last: i64,
    is_lax: bool,
    /// Whether a missing member or element is no error. That also holds after `.**`.
    ignores_structure: bool,
}

impl Scope<'_> {
    fn each(&self, node: &Node, sink: &mut Sink<'_>) -> Flow {
        self.budget.spend(1)?;
        match node {
            Node::Root => sink(self.root),
            Node::Current => sink(self.current),
            Node::Last => sink(&BigDecimal::from(self.last).into()),
            Node::Literal(item) => sink(item),
            Node::Variable(name) => sink(self.variables.member(name).ok_or_else(|| {
                with_state("42704", format!("could not find jsonpath variable {name:?}"))
            })?),
            Node::Accessed(start, all) => {
                self.each(start, &mut |item| self.access(all, item, sink))
            }
            Node::Signed { is_minus, operand } => {
                self.operands(operand)?.iter().try_for_each(|item| match item {
                    Item::Number(number) if *is_minus => sink(&(-&**number).into()),
                    Item::Number(_) => sink(item),
                    _ => mismatch("2203B", "operand of a jsonpath sign is not a numeric value"),
                })
            }
            Node::Binary(operator, sides) if !node.is_predicate() => {
                sink(&self.computed(*operator, sides)?)
            }
            _ => sink(&self.truth(node)?.map_or(Item::Null, Item::Boolean)),
        }
    }

    /// Returns an item, if there is one. Strict mode still reports the errors of the others.
    fn first(&self, node: &Node) -> Flow<Option<Item>> {
        if let (Node::Signed { operand, .. }, true) = (node, self.is_lax) {
            return Ok(self
                .operands(operand)?
                .into_iter()
                .find(|it| matches!(it, Item::Number(_))));
        }
        let mut found = None;
        let flow = self.each(node, &mut |item| {
            found = Some(item.clone());
            if self.is_lax { Err(Stop::Found) } else { Ok(()) }
        });
        if let Err(Stop::Found) = flow { Ok(found) } else { flow.map(|()| found) }
    }

    /// Returns the items of an operand. In lax mode an array stands for its elements.
    fn operands(&self, node: &Node) -> Flow<Vec<Item>> {
        let mut items = Vec::new();
        self.each(node, &mut |item| self.unwrapped(item, &mut |it| keep(&mut items, it)))?;
        Ok(items)
    }

    fn unwrapped(&self, item: &Item, sink: &mut Sink<'_>) -> Flow {
        match item {
            Item::Array(all) if self.is_lax => {
                self.budget.spend(all.len())?;
                all.iter().try_for_each(sink)
            }
            _ => sink(item),
        }
    }

    fn computed(&self, operator: Operator, sides: &[Node; 2]) -> Flow<Item> {
        match (&self.operands(&sides[0])?[..], &self.operands(&sides[1])?[..]) {
            ([one @ Item::Number(left)], [other @ Item::Number(right)]) => {
                self.budget.spend(one.cost() + other.cost())?;
                arithmetic(operator, left, right).map_err(Stop::Mismatch)
            }
            (left, _) => {
                let side = if matches!(left, [Item::Number(_)]) { "right" } else { "left" };
                let operand = format!("{side} operand of jsonpath operator {}", operator.name());
                mismatch("22038", operand + " is not a single numeric value")
            }
        }
    }

    fn structural(&self, sqlstate: &'static str, message: impl FnOnce() -> String) -> Flow {
        if self.ignores_structure { Ok(()) } else { mismatch(sqlstate, message()) }
    }

    fn access(&self, accessors: &[Accessor], item: &Item, sink: &mut Sink<'_>) -> Flow {
        self.budget.spend(1)?;
        let (first, rest) = match (accessors.split_first(), item) {
            (_, Item::ObjectId) => return Err(no_object_id().into()),
            (None, _) => return sink(item),
            (Some(split), _) => split,
        };
        if let Accessor::Descendants(levels) = first {
            let scope = Self { ignores_structure: true, ..*self };
            return scope.descend(item, 0, *levels, &mut |it| scope.access(rest, it, sink));
        }
        let next = &mut |it: &Item| self.access(rest, it, sink);
        match first {
            Accessor::Elements
            | Accessor::Subscripts(_)
            | Accessor::Method(Method::Size | Method::Type, _) => self.apply(first, item, next),
            _ => self.unwrapped(item, &mut |it| self.apply(first, it, next)),
        }
    }

    fn apply(&self, accessor: &Accessor, item: &Item, next: &mut Sink<'_>) -> Flow {
        let needs = |sqlstate, what: &str, kind: &str| {
            self.structural(sqlstate, || {
                format!("jsonpath {what} can only be applied to an {kind}")
            })
        };
        match (accessor, item) {
            (Accessor::Member(key), Item::Object(_)) => match item.member(key) {
                Some(value) => next(value),
                None => {
                    self.structural("2203A", || format!("JSON object does not contain key {key:?}"))
                }
            },
            (Accessor::Member(_), _) => needs("2203A", "member accessor", "object"),
            (Accessor::Members, Item::Object(_)) | (Accessor::Elements, Item::Array(_)) => {
                item.children().try_for_each(next)
            }
            (Accessor::Members, _) => needs("2203C", "wildcard member accessor", "object"),
            (Accessor::Elements, _) if self.is_lax => next(item),
            (Accessor::Elements, _) => needs("22039", "wildcard array accessor", "array"),
            (Accessor::Subscripts(all), Item::Array(elements)) => self.pick(all, elements, next),
            (Accessor::Subscripts(all), _) if self.is_lax => {
                self.pick(all, std::slice::from_ref(item), next)
            }
            (Accessor::Subscripts(_), _) => needs("22039", "array accessor", "array"),
            (Accessor::Filter(predicate), _) => {
                let is_kept = Scope { current: item, ..*self }.truth(predicate)? == Some(true);
                if is_kept { next(item) } else { Ok(()) }
            }
            (Accessor::Method(Method::Size, _), Item::Array(all)) => {
                next(&BigDecimal::from(all.len() as u64).into())
            }
            (Accessor::Method(Method::Size, _), _) if self.is_lax => {
                next(&BigDecimal::from(1).into())
            }
            (Accessor::Method(Method::Size, _), _) => {
                needs("22039", "item method .size()", "array")
            }
            (Accessor::Method(Method::KeyValue, _), _) => self.pairs(item, next),
            (Accessor::Method(method, arguments), _) => {
                self.budget.spend(item.cost())?;
                next(&converted(*method, arguments, item).map_err(Stop::Mismatch)?)
            }
            (Accessor::Descendants(_), _) => unreachable!("it changes the scope"),
        }
    }

    fn pairs(&self, item: &Item, next: &mut Sink<'_>) -> Flow {
        let Item::Object(members) = item else {
            let message = "jsonpath item method .keyvalue() can only be applied to an object";
            return mismatch("2203C", message);
        };
        let is_root = matches!(self.root, Item::Object(root) if Rc::ptr_eq(root, members));
        let id = if is_root { BigDecimal::from(0).into() } else { Item::ObjectId };
        members.iter().try_for_each(|(key, value)| {
            let pair =
                [("id", id.clone()), ("key", Item::Text(Rc::clone(key))), ("value", value.clone())];
            next(&Item::Object(pair.map(|(name, it)| (name.into(), it)).into()))
        })
    }

    fn descend(&self, item: &Item, level: u32, levels: [u32; 2], next: &mut Sink<'_>) -> Flow {
        self.budget.spend(1)?;
        let is_leaf = 0 < level && !item.is_container();
        if levels[0] <= level || (levels == [LAST_LEVEL; 2] && is_leaf) {
            next(item)?;
        }
        let mut children = item.children().take_while(|_| level < levels[1]);
        children.try_for_each(|it| self.descend(it, level + 1, levels, next))
    }

    fn pick(&self, all: &[(Node, Option<Node>)], elements: &[Item], next: &mut Sink<'_>) -> Flow {
        let last = i64::try_from(elements.len()).expect("they are in memory") - 1;
        let scope = Self { last, ..*self };
        for (first, end) in all {
            let first = scope.subscript(first)?;
            let end = end.as_ref().map_or(Ok(first), |it| scope.subscript(it))?;
            if first < 0 || end < first || last < end {
                self.structural("22033", || {
                    "jsonpath array subscript is out of bounds".to_owned()
                })?;
            }
            let [first, end] = [first, end + 1].map(|it| usize::try_from(it).unwrap_or(0));
            elements.iter().take(end).skip(first).try_for_each(&mut *next)?;
        }
        Ok(())
    }

    fn subscript(&self, node: &Node) -> Flow<i64> {
        let mut items = Vec::new();
        self.each(node, &mut |it| keep(&mut items, it))?;
        let [Item::Number(number)] = &items[..] else {
            return mismatch("22033", "jsonpath array subscript is not a single numeric value");
        };
        self.budget.spend(items[0].cost())?;
        match number.with_scale(0).to_i32() {
            Some(whole) => Ok(whole.into()),
            None => mismatch("22033", "jsonpath array subscript is out of integer range"),
        }
    }

    /// Evaluates a predicate. `None` is unknown.
    fn truth(&self, node: &Node) -> Flow<Option<bool>> {
        self.budget.spend(1)?;
        Ok(match node {
            Node::Not(operand) => self.truth(operand)?.map(|it| !it),
            Node::IsUnknown(operand) => Some(self.truth(operand)?.is_none()),
            Node::Exists(operand) => known(self.first(operand))?.map(|it| it.is_some()),
            Node::Binary(operator, sides) if operator.precedence() < Precedence::Comparison => {
                let decisive = Some(*operator == Operator::Or);
                match self.truth(&sides[0])? {
                    left if left == decisive => left,
                    left => {
                        self.truth(&sides[1])?.filter(|it| left.is_some() || decisive == Some(*it))
                    }
                }
            }
            Node::Binary(operator, sides) => return self.comparison(*operator, sides),
            Node::LikeRegex(like) => {
                let Some(items) = known(self.operands(&like.operand))? else { return Ok(None) };
                self.any(items.iter().map(|item| {
                    let Item::Text(text) = item else { return Ok(None) };
                    self.budget.spend(item.cost())?;
                    like.pattern.is_match(text, self.budget).map(Some)
                }))?
            }
            _ => unreachable!("the parser takes only a predicate here"),
        })
    }

    fn comparison(&self, operator: Operator, sides: &[Node; 2]) -> Flow<Option<bool>> {
        let Some(left) = known(self.operands(&sides[0]))? else { return Ok(None) };
        let scope = Self { is_lax: self.is_lax && operator != Operator::StartsWith, ..*self };
        let Some(right) = known(scope.operands(&sides[1]))? else { return Ok(None) };
        let pairs = left.iter().flat_map(|one| right.iter().map(move |other| [one, other]));
        self.any(pairs.map(|[one, other]| {
            self.budget.spend(one.cost() + other.cost()).map(|()| compared(operator, one, other))
        }))
    }

    /// In lax mode a true test decides, and in strict mode an unknown one.
    fn any(&self, tests: impl Iterator<Item = Result<Option<bool>>>) -> Flow<Option<bool>> {
        let mut result = Some(false);
        for test in tests {
            match test? {
                Some(false) => {}
                truth if truth.is_some() == self.is_lax => return Ok(truth),
                truth => result = truth,
            }
        }
        Ok(result)
    }
}

fn compared(operator: Operator, one: &Item, other: &Item) -> Option<bool> {
    let order = match (one, other) {
        (Item::Text(one), Item::Text(other)) if operator == Operator::StartsWith => {
            return Some(one.starts_with(&**other));
        }
        _ if operator == Operator::StartsWith => return None,
        (Item::Null, Item::Null) => Ordering::Equal,
        (Item::Null, _) | (_, Item::Null) => return Some(operator == Operator::NotEqual),
        (Item::Boolean(one), Item::Boolean(other)) => one.cmp(other),
        (Item::Number(one), Item::Number(other)) => one.cmp(other),
        (Item::Text(one), Item::Text(other)) => one.cmp(other),
        _ => return None,
    };
    Some(match operator {
        Operator::Equal => order.is_eq(),
        Operator::NotEqual => order.is_ne(),
        Operator::Less => order.is_lt(),
        Operator::LessOrEqual => order.is_le(),
        Operator::Greater => order.is_gt(),
        _ => order.is_ge(),
    })
}
