//! PostgreSQL's choice among the matches that begin at one position.
//!
//! The whole pattern takes its longest match, or its shortest if its first quantifier is lazy. The
//! parts then divide that text by the same rule, from left to right. Perl takes the first
//! alternative that succeeds instead, so `a|ab` matches `a` there, and `ab` here.
//!
//! A part is matched from a whole set of positions at once, so nothing backtracks.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use regex_syntax::is_word_character;

use super::Spans;
use super::syntax::{Anchor, Node, Preference, Repeat, Set};
use crate::budget::Budget;
use crate::error::{Error, Result, with_state};
use crate::limits::POSITIONS_MAX;

/// Byte offsets into the text, ascending and without duplicates.
type Positions = Vec<usize>;

/// The direction in which a part is matched, and the position that it must not pass.
#[derive(Clone, Copy)]
pub(super) enum Toward {
    End(usize),
    Start(usize),
}

/// Matches the parts of one pattern in one text.
pub(super) struct Matcher<'a> {
    pub(super) text: &'a str,
    pub(super) budget: &'a Budget<'a>,
    /// For the whole pattern and for each look-around, by its address, where it matches.
    found: RefCell<BTreeMap<*const Node, Rc<Positions>>>,
}

pub(super) fn too_complex() -> Error {
    with_state("54000", "the regular expression is too complex for a text of this length")
}

/// Returns the preferred one of some ends.
fn chosen(
    mut ends: impl DoubleEndedIterator<Item = usize>,
    preference: Option<Preference>,
) -> Result<usize> {
    let end = if preference == Some(Preference::Shortest) { ends.next() } else { ends.next_back() };
    end.ok_or_else(too_complex)
}

fn among(positions: &Positions) -> impl Fn(&usize) -> bool {
    |it| positions.binary_search(it).is_ok()
}

/// Splits a sequence into the runs that share out a text. Parts without groups form one run as
/// long as their preferences agree.
fn runs(mut rest: &[Node]) -> Vec<&[Node]> {
    let mut all = Vec::new();
    while !rest.is_empty() {
        let mut seen = [false; 2];
        let joins = |part: &&Node| {
            for (seen, preference) in
                seen.iter_mut().zip([Preference::Longest, Preference::Shortest])
            {
                *seen |= part.any(&|it| it.preference() == Some(preference));
            }
            !part.captures() && seen != [true; 2]
        };
        let run;
        (run, rest) = rest.split_at(rest.iter().take_while(joins).count().max(1));
        all.push(run);
    }
    all
}

impl<'a> Matcher<'a> {
    pub(super) fn new(text: &'a str, budget: &'a Budget<'a>) -> Self {
        Self { text, budget, found: RefCell::default() }
    }

    /// Returns where matches begin, from a position on. A back reference matches any text.
    pub(super) fn starts(&self, root: &Node, from: usize) -> Result<impl Iterator<Item = usize>> {
        let all = self.everywhere(root, Toward::Start(0))?;
        Ok((all.partition_point(|it| *it < from)..all.len()).map(move |nth| all[nth]))
    }

    fn boundaries(&self, within: Range<usize>) -> Result<Positions> {
        if POSITIONS_MAX < within.len() {
            return Err(too_complex());
        }
        let all = self.text[within.clone()].char_indices().map(|it| within.start + it.0);
        Ok(all.chain([within.end]).collect())
    }

    /// Returns where all matches of a part begin, or end.
    fn everywhere(&self, node: &Node, toward: Toward) -> Result<Rc<Positions>> {
        if let Some(known) = self.found.borrow().get(&std::ptr::from_ref(node)) {
            return Ok(Rc::clone(known));
        }
        let reached = Rc::new(self.reach(node, self.boundaries(0..self.text.len())?, toward)?);
        let mut found = self.found.borrow_mut();
        found.insert(node, Rc::clone(&reached));
        let is_small = found.values().map(|it| it.len()).sum::<usize>() <= POSITIONS_MAX;
        is_small.then_some(reached).ok_or_else(too_complex)
    }

    /// Returns the first end of a part within some bytes that `fits`. It reads little more than that.
    fn shortest(
        &self,
        node: &Node,
        within: Range<usize>,
        fits: &dyn Fn(&usize) -> bool,
    ) -> Result<usize> {
        let mut length = 16;
        loop {
            let limit = self.text.ceil_char_boundary(within.start + length).min(within.end);
            let end =
                self.reach(node, vec![within.start], Toward::End(limit))?.into_iter().find(fits);
            if end.is_some() || limit == within.end {
                return end.ok_or_else(too_complex);
            }
            length *= 2;
        }
    }

    /// Returns the preferred match at a position that has one, and the spans of some groups.
    pub(super) fn preferred(&self, root: &Node, start: usize, groups: usize) -> Result<Spans> {
        let end = match root.preference() {
            Some(Preference::Shortest) => self.shortest(root, start..self.text.len(), &|_| true)?,
            _ => {
                let ends = self.reach(root, vec![start], Toward::End(self.text.len()))?;
                chosen(ends.into_iter(), None)?
            }
        };
        self.spans(root, start..end, groups)
    }

    /// Returns a match, and the spans of some groups within it.
    pub(super) fn spans(&self, root: &Node, whole: Range<usize>, groups: usize) -> Result<Spans> {
        let mut spans = vec![None; 1 + groups];
        if 0 < groups {
            self.capture(root, whole.clone(), &mut spans)?;
        }
        spans[0] = Some(whole);
        Ok(spans)
    }

    /// Returns where the matches of a part from some positions end.
    pub(super) fn reach(
        &self,
        node: &Node,
        mut from: Positions,
        toward: Toward,
    ) -> Result<Positions> {
        self.budget.spend(1 + from.len())?;
        match node {
            _ if from.is_empty() => {}
            Node::Set(set) => from.retain_mut(|at| self.step(set, at, toward)),
            Node::Anchor(anchor) => from.retain(|at| self.holds(*anchor, *at)),
            Node::Look { is_ahead, is_negated, body } => {
                let toward =
                    if *is_ahead { Toward::Start(0) } else { Toward::End(self.text.len()) };
                let matched = self.everywhere(body, toward)?;
                from.retain(|at| among(&matched)(at) != *is_negated);
            }
            Node::Reference { .. } => {
                return self.boundaries(match toward {
                    Toward::End(limit) => from[0]..limit,
                    Toward::Start(limit) => limit..from[from.len() - 1],
                });
            }
            Node::Group(_, body) => return self.reach(body, from, toward),
            Node::Repeat(it) => return self.repeated(&it.body, it.min, it.max, from, toward),
            Node::Sequence(all) => return self.through(all, from, toward),
            Node::Alternatives(all) => {
                let starts = std::mem::take(&mut from);
                for branch in all {
                    let ends = self.reach(branch, starts.clone(), toward)?;
                    if !ends.is_empty() {
                        self.budget.spend(from.len())?;
                        from.extend(ends);
                        from.sort();
                        from.dedup();
                    }
                }
            }
        }
        Ok(from)
    }

    fn through(&self, parts: &[Node], mut from: Positions, toward: Toward) -> Result<Positions> {
        let mut parts = parts.iter();
        while let Some(part) = match toward {
            _ if from.is_empty() => None,
            Toward::End(_) => parts.next(),
            Toward::Start(_) => parts.next_back(),
        } {
            from = self.reach(part, from, toward)?;
        }
        Ok(from)
    }

    /// Moves over one character, if it is in a set.
    fn step(&self, set: &Set, at: &mut usize, toward: Toward) -> bool {
        let next = match toward {
            Toward::End(limit) => {
                self.text[*at..limit].chars().next().map(|it| (it, *at + it.len_utf8()))
            }
            Toward::Start(limit) => {
                self.text[limit..*at].chars().next_back().map(|it| (it, *at - it.len_utf8()))
            }
        };
        next.filter(|it| set.contains(it.0)).map(|it| *at = it.1).is_some()
    }

    fn holds(&self, anchor: Anchor, at: usize) -> bool {
        let sides = [self.text[..at].chars().next_back(), self.text[at..].chars().next()];
        let words = || sides.map(|side| side.is_some_and(is_word_character));
        match anchor {
            Anchor::TextStart => sides[0].is_none(),
            Anchor::TextEnd => sides[1].is_none(),
            Anchor::LineStart => sides[0].is_none_or(|it| it == '\n'),
            Anchor::LineEnd => sides[1].is_none_or(|it| it == '\n'),
            Anchor::WordStart => words() == [false, true],
            Anchor::WordEnd => words() == [true, false],
            Anchor::Boundary => words()[0] != words()[1],
            Anchor::NoBoundary => words()[0] == words()[1],
        }
    }

    fn repeated(
        &self,
        body: &Node,
        min: usize,
        max: Option<usize>,
        mut from: Positions,
        toward: Toward,
    ) -> Result<Positions> {
        for _ in 0..min {
            from = self.reach(body, from, toward)?;
        }
        if let (Node::Set(set), None) = (body, max) {
            return self.scanned(set, from, toward);
        }
        let mut reached = BTreeSet::from_iter(from.iter().copied());
        for _ in min..max.unwrap_or(usize::MAX) {
            from = self.reach(body, from, toward)?;
            from.retain(|it| reached.insert(*it));
            if from.is_empty() {
                break;
            }
        }
        Ok(Vec::from_iter(reached))
    }

    /// Repeats one character any number of times. It reads each character of the text once.
    fn scanned(&self, set: &Set, mut from: Positions, toward: Toward) -> Result<Positions> {
        let is_forward = matches!(toward, Toward::End(_));
        if !is_forward {
            from.reverse();
        }
        let mut reached: Positions = Vec::new();
        for mut at in from {
            if reached.last().is_none_or(|last| if is_forward { *last < at } else { at < *last }) {
                reached.push(at);
                while self.step(set, &mut at, toward) {
                    reached.push(at);
                }
            }
        }
        if !is_forward {
            reached.reverse();
        }
        self.budget.spend(reached.len()).map(|()| reached)
    }

    /// Sets the groups within a part that matches exactly some bytes.
    fn capture(&self, node: &Node, span: Range<usize>, spans: &mut Spans) -> Result<()> {
        match node {
            _ if !node.captures() => {}
            Node::Group(number, body) => {
                if let Some(number) = number {
                    spans[*number] = Some(span.clone());
                }
                self.capture(body, span, spans)?;
            }
            Node::Alternatives(all) => {
                for branch in all {
                    let ends = self.reach(branch, vec![span.start], Toward::End(span.end))?;
                    if ends.last() == Some(&span.end) {
                        return self.capture(branch, span, spans);
                    }
                }
            }
            Node::Sequence(all) => self.capture_each(all, span, spans)?,
            Node::Repeat(repeat) => {
                if let Some(start) = self.last_repetition(repeat, span.clone())? {
                    self.capture(&repeat.body, start..span.end, spans)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn capture_each(&self, parts: &[Node], span: Range<usize>, spans: &mut Spans) -> Result<()> {
        let runs = runs(parts);
        // For each run, last first, the positions from which the rest matches.
        let (mut allowed, mut kept) = (vec![vec![span.end]], 0);
        for run in runs[1..].iter().rev() {
            let ends = allowed[allowed.len() - 1].clone();
            kept += ends.len();
            if POSITIONS_MAX < kept {
                return Err(too_complex());
            }
            allowed.push(self.through(run, ends, Toward::Start(span.start))?);
        }
        let mut start = span.start;
        for (run, allowed) in runs.into_iter().zip(allowed.iter().rev()) {
            let ends = self.through(run, vec![start], Toward::End(span.end))?;
            let preference = run.iter().find_map(Node::preference);
            let end = chosen(ends.into_iter().filter(among(allowed)), preference)?;
            self.capture(&run[0], start..end, spans)?;
            start = end;
        }
        Ok(())
    }

    /// Returns where the last repetition begins, whose groups count.
    fn last_repetition(&self, repeat: &Repeat, span: Range<usize>) -> Result<Option<usize>> {
        let Repeat { body, min, max, preference } = repeat;
        let (forward, backward) = (Toward::End(span.end), Toward::Start(span.start));
        let fewer = |count: usize| max.map(|max| max.saturating_sub(count));
        if 0 < *min {
            let ends = self.repeated(body, min - 1, fewer(1), vec![span.start], forward)?;
            let starts = self.reach(body, vec![span.end], backward)?;
            let preference = preference.or(body.preference());
            return chosen(ends.into_iter().filter(among(&starts)), preference).map(Some);
        }
        if span.is_empty() {
            let is_tried = *max != Some(0) && body.preference() != Some(Preference::Shortest);
            let is_matched = is_tried && !self.reach(body, vec![span.start], forward)?.is_empty();
            return Ok(is_matched.then_some(span.start));
        }
        let (mut start, mut count, mut allowed) = (span.start, 1, Vec::new());
        loop {
            if count == 1 || max.is_some() {
                allowed = self.repeated(body, 0, fewer(count), vec![span.end], backward)?;
            }
            let fits = |end: &usize| start < *end && among(&allowed)(end);
            let end = match body.preference() {
                Some(Preference::Shortest) => self.shortest(body, start..span.end, &fits)?,
                _ => {
                    chosen(self.reach(body, vec![start], forward)?.into_iter().filter(fits), None)?
                }
            };
            match end {
                end if end == span.end => return Ok(Some(start)),
                end => (start, count) = (end, count + 1),
            }
        }
    }
}
