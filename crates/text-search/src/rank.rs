//! `ts_rank` and `ts_rank_cd`. A score depends only on the document and the query.

use std::collections::BTreeMap;
use std::f64::consts::PI;

use crate::Error;
use crate::matching::Excerpt;
use crate::query::{Connective, Node, Query};
use crate::vector::{Occurrence, POSITION_MAX, Vector};

/// The values of the weights D, C, B and A.
pub const DEFAULT_WEIGHTS: [f64; 4] = [0.1, 0.2, 0.4, 1.0];

/// Stands for the occurrences of a lexeme without positions.
const UNPLACED: [Occurrence; 1] = [Occurrence { position: POSITION_MAX, weight: 0 }];
/// Words that are further apart add next to nothing to a score.
const NEAR: u16 = 100;
/// The scores of a document that has only distant pairs of the words, and of one without a pair.
const DISTANT: f64 = 1e-16;
const UNPAIRED: f64 = 1e-20;

/// A score cannot be cancelled, so the occurrences that it pairs, and its steps, are limited.
const PAIRED_MAX: usize = 20_000;
const STEPS_MAX: usize = 50_000_000;

/// The options of a ranking function.
#[derive(Debug, Clone, Copy)]
pub struct Ranking {
    /// See [`DEFAULT_WEIGHTS`].
    pub weights: [f64; 4],
    /// A bit for each normalization.
    pub normalization: i64,
}

/// The term that a lexeme matches, and whether no later lexeme does.
#[derive(Clone, Copy)]
struct Origin {
    term: usize,
    is_last: bool,
}

impl Origin {
    /// Of the lexemes with a prefix, PostgreSQL pairs only the last one with the later terms.
    fn pairs_with(self, other: Self) -> bool {
        (self.term < other.term && self.is_last) || (other.term < self.term && other.is_last)
    }
}

fn length(document: &Vector) -> f64 {
    document.0.values().map(|it| it.len().max(1)).sum::<usize>() as f64
}

impl Ranking {
    fn weight(&self, occurrence: &Occurrence) -> f64 {
        self.weights[usize::from(occurrence.weight)]
    }

    /// `ts_rank`: by the proximity of the words if all are required, or else by their frequency.
    ///
    /// # Errors
    /// If the document has too many occurrences of the terms.
    pub fn by_frequency(&self, document: &Vector, query: &Query) -> Result<f64, Error> {
        let Some(root) = query.0.as_ref().filter(|_| !document.0.is_empty()) else {
            return Ok(0.0);
        };
        let terms = BTreeMap::from_iter(root.terms().into_iter().map(|it| (&it.lexeme, it)));
        let entries = terms.values().enumerate().flat_map(|(nth, term)| {
            let count = term.entries(document).count();
            (1..).zip(term.entries(document)).map(move |(place, (_, all))| {
                (
                    Origin { term: nth, is_last: place == count },
                    if all.is_empty() { &UNPLACED } else { &all[..] },
                )
            })
        });
        let score = match root.connective() {
            Some(Connective::And | Connective::FollowedBy(_)) if 1 < terms.len() => {
                let all = entries.flat_map(|(origin, all)| all.iter().map(move |it| (origin, it)));
                match Vec::from_iter(all.take(PAIRED_MAX + 1)) {
                    all if PAIRED_MAX < all.len() => return Err(Error::TooManyMatches),
                    all => self.proximity(all),
                }
            }
            _ => {
                entries.map(|(_, all)| self.frequency(all)).sum::<f64>().abs() / terms.len() as f64
            }
        };
        Ok(self.normalized(score, document, [(length(document) + 1.0).log2(), 1.0]))
    }

    /// The heaviest occurrence counts in full, and the `n`th of the others `1 / n²`.
    fn frequency(&self, all: &[Occurrence]) -> f64 {
        let heaviest = (0..all.len())
            .min_by(|one, other| self.weight(&all[*other]).total_cmp(&self.weight(&all[*one])));
        let share = |nth| if Some(nth) == heaviest { 1.0 } else { (nth as f64 + 1.0).powi(-2) };
        let sum: f64 = all.iter().enumerate().map(|(nth, it)| self.weight(it) * share(nth)).sum();
        sum / (PI * PI / 6.0)
    }

    /// Combines the pairs of occurrences of different terms as independent probabilities.
    fn proximity(&self, mut all: Vec<(Origin, &Occurrence)>) -> f64 {
        let has_pair = all.iter().any(|it| it.0.term != all[0].0.term);
        all.sort_by_key(|it| it.1.position);
        let mut score: f64 = 0.0;
        for (nth, (origin, one)) in all.iter().enumerate() {
            let near = all[nth..].iter().take_while(|it| it.1.position - one.position <= NEAR);
            for (_, other) in
                near.filter(|it| origin.pairs_with(it.0) && it.1.position != one.position)
            {
                let decay =
                    1.005 + 0.05 * (f64::from(other.position - one.position) / 1.5 - 2.0).exp();
                score += (1.0 - score) * (self.weight(one) * self.weight(other) / decay).sqrt();
            }
        }
        score.max(if has_pair { DISTANT } else { UNPAIRED })
    }

    /// `ts_rank_cd`: by the shortest ranges of the document that match.
    ///
    /// # Errors
    /// If the document has too many occurrences of the terms.
    pub fn by_cover_density(&self, document: &Vector, query: &Query) -> Result<f64, Error> {
        let Some(root) = query.0.as_ref().filter(|_| !document.0.is_empty()) else {
            return Ok(0.0);
        };
        let (found, mut score, mut centers) = (occurrences(document, root), 0.0, Vec::new());
        let cost: usize = root
            .terms()
            .iter()
            .map(|term| 1 + term.entries(document).map(|it| it.1.len()).sum::<usize>())
            .sum();
        let mut steps = 0;
        let mut matches = |first: usize, last: usize| {
            steps += cost;
            let range = Some(found[first].position..=found[last].position);
            steps <= STEPS_MAX && Excerpt { document, range }.matches(root)
        };
        // Without a negation, the next cover ends no earlier than the last one.
        let (is_monotonic, mut start, mut end) = (!has_negation(root), 0, 0);
        while let Some(last) = (start.max(end)..found.len()).find(|last| matches(start, *last)) {
            let first = (start..=last).rfind(|first| matches(*first, last)).unwrap_or(start);
            let (cover, [from, to]) =
                (&found[first..=last], [first, last].map(|it| found[it].position));
            let others =
                usize::from(to - from).checked_sub(last - first).unwrap_or((last - first) / 2);
            let inverses: f64 = cover.iter().map(|it| self.weight(it).recip()).sum();
            score += cover.len() as f64 / inverses / (others + 1) as f64;
            centers.push(f64::from(from + to) / 2.0);
            (start, end) = (first + 1, if is_monotonic { last } else { 0 });
        }
        if STEPS_MAX < steps {
            return Err(Error::TooManyMatches);
        }
        let gaps = centers.windows(2).map(|pair| pair[1] - pair[0]).filter(|gap| 0.0 < *gap);
        let inverses: f64 = gaps.map(f64::recip).sum();
        let mean_gap = if 0.0 < inverses { centers.len() as f64 / inverses } else { 1.0 };
        Ok(self.normalized(score, document, [length(document).ln_1p(), mean_gap]))
    }

    fn normalized(&self, score: f64, document: &Vector, [log_length, mean_gap]: [f64; 2]) -> f64 {
        let (distinct, has) = (document.0.len() as f64, |bit| self.normalization >> bit & 1 == 1);
        let divisors = [log_length, length(document), mean_gap, distinct, (distinct + 1.0).log2()];
        let score =
            (0_u8..).zip(divisors).filter(|it| has(it.0)).fold(score, |score, it| score / it.1);
        if has(5) { score / (score + 1.0) } else { score }
    }
}

fn has_negation(node: &Node) -> bool {
    matches!(node, Node::Not(_)) || node.operands().any(has_negation)
}

/// Returns the occurrences of the terms of a query, in order.
fn occurrences(document: &Vector, query: &Node) -> Vec<Occurrence> {
    let mut found = BTreeMap::new();
    for term in query.terms() {
        for (lexeme, all) in term.entries(document) {
            let own = all.iter().filter(|it| term.accepts(**it));
            found.extend(own.map(|it| ((it.position, lexeme), *it)));
        }
    }
    found.into_values().collect()
}
