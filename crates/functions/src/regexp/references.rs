//! Patterns with back references, whose parts depend on what the earlier groups matched.
//!
//! A partial match is the spans of its groups, where the first span is the text so far. Each part
//! returns the partial matches that it leads to, in the order of PostgreSQL's preference.

use std::collections::BTreeSet;

use super::Spans;
use super::posix::{Matcher, Toward, too_complex};
use super::syntax::{Node, Preference, Repeat};
use crate::error::Result;
use crate::limits::POSITIONS_MAX;

/// The steps that a span costs, and the positions whose memory it takes.
const SPAN_COST: usize = 8;

/// Returns the preferred match at a position.
pub(super) fn preferred(
    matcher: &Matcher<'_>,
    root: &Node,
    start: usize,
    groups: usize,
) -> Result<Option<Spans>> {
    let mut empty = vec![None; 1 + groups];
    empty[0] = Some(start..start);
    Ok(extended(matcher, root, &empty)?.into_iter().next())
}

fn end(partial: &Spans) -> usize {
    partial[0].as_ref().map_or(0, |it| it.end)
}

fn with_end(partial: &Spans, end: usize) -> Spans {
    let mut moved = partial.clone();
    moved[0] = partial[0].as_ref().map(|it| it.start..end);
    moved
}

/// Partial matches in their order, without duplicates.
#[derive(Default)]
struct Partials {
    all: Vec<Spans>,
    seen: BTreeSet<Vec<Option<[usize; 2]>>>,
}

impl Partials {
    fn add(&mut self, matcher: &Matcher<'_>, more: impl IntoIterator<Item = Spans>) -> Result<()> {
        for partial in more {
            matcher.budget.spend(SPAN_COST * partial.len())?;
            if POSITIONS_MAX < SPAN_COST * partial.len() * self.all.len() {
                return Err(too_complex());
            }
            let key = partial.iter().map(|span| span.as_ref().map(|it| [it.start, it.end]));
            if self.seen.insert(key.collect()) {
                self.all.push(partial);
            }
        }
        Ok(())
    }
}

fn extended(matcher: &Matcher<'_>, node: &Node, from: &Spans) -> Result<Vec<Spans>> {
    let mut next = Partials::default();
    match node {
        Node::Reference { group, ignores_case } => {
            let (text, start) = (matcher.text, end(from));
            let Some(known) = from[*group].clone() else { return Ok(Vec::new()) };
            let mut rest = text[start..].chars();
            for one in text[known].chars() {
                matcher.budget.spend(1)?;
                let is_same = |other: char| {
                    one == other || (*ignores_case && one.to_lowercase().eq(other.to_lowercase()))
                };
                if !rest.next().is_some_and(is_same) {
                    return Ok(Vec::new());
                }
            }
            next.add(matcher, [with_end(from, text.len() - rest.as_str().len())])?;
        }
        Node::Group(number, body) => {
            next.all = extended(matcher, body, from)?;
            if let Some(number) = number {
                next.all.iter_mut().for_each(|it| it[*number] = Some(end(from)..end(it)));
            }
        }
        _ if !node.captures() && !node.has_reference() => {
            let ends = matcher.reach(node, vec![end(from)], Toward::End(matcher.text.len()))?;
            next.add(matcher, ends.into_iter().map(|it| with_end(from, it)))?;
        }
        Node::Alternatives(all) => {
            for branch in all {
                next.add(matcher, extended(matcher, branch, from)?)?;
            }
        }
        Node::Repeat(repeat) => next = repeated(matcher, repeat, from)?,
        _ => {
            next.all.push(from.clone());
            for part in node.children() {
                for partial in std::mem::take(&mut next).all {
                    next.add(matcher, extended(matcher, part, &partial)?)?;
                }
            }
        }
    }
    match node.preference() {
        Some(Preference::Shortest) => next.all.sort_by_key(end),
        _ => next.all.sort_by_key(|it| std::cmp::Reverse(end(it))),
    }
    Ok(next.all)
}

fn forget_groups(node: &Node, partial: &mut Spans) {
    if let Node::Group(Some(number), _) = node {
        partial[*number] = None;
    }
    node.children().iter().for_each(|it| forget_groups(it, partial));
}

fn repeated(matcher: &Matcher<'_>, repeat: &Repeat, from: &Spans) -> Result<Partials> {
    let (mut done, mut current) = (Partials::default(), vec![from.clone()]);
    // A reference to a group without a match fails, however often it is repeated.
    if matches!(repeat.body, Node::Reference { group, .. } if from[group].is_none()) {
        return Ok(done);
    }
    for count in 1..=repeat.max.unwrap_or(usize::MAX) {
        let mut next = Partials::default();
        for mut partial in current {
            forget_groups(&repeat.body, &mut partial);
            let longer = extended(matcher, &repeat.body, &partial)?.into_iter();
            let may_be_empty = count <= repeat.min.max(1);
            next.add(matcher, longer.filter(|it| may_be_empty || end(&partial) < end(it)))?;
        }
        current = next.all;
        if repeat.min <= count {
            let known = done.all.len();
            done.add(matcher, current)?;
            current = done.all[known..].to_vec();
        }
        if current.is_empty() {
            break;
        }
    }
    // The last group of `x+` is as short as possible: the repetitions before it come first.
    if 0 < repeat.min && !repeat.is_lazy() {
        done.all.reverse();
    }
    done.add(matcher, (repeat.min == 0).then(|| from.clone()))?;
    Ok(done)
}
