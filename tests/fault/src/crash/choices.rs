//! The possible outcomes of a power cut: one choice for each thing that is not synced.
//!
//! An outcome always makes the same choices, and outcomes with different numbers differ in at least
//! one.

use alluvium_stdx::Prng;

/// How the questions of one power cut are answered.
#[derive(Debug, Clone)]
pub(crate) enum Way {
    /// Nothing that was not synced is there.
    Nothing,
    /// All of it is.
    Everything,
    /// One of all ways, by number.
    Number(usize),
    /// As chance will have it.
    Chance(Prng),
}

/// The answers, and how many ways there are for the questions so far.
#[derive(Debug)]
pub(crate) struct Choices {
    way: Way,
    ways: usize,
}

impl Choices {
    pub(crate) fn new(way: Way) -> Self {
        Self { way, ways: 1 }
    }

    /// Returns how many ways there are for what was asked; `usize::MAX` for more than can be counted.
    pub(crate) fn ways(&self) -> usize {
        self.ways
    }

    /// Answers with a number below `bound`: zero for the least of what may be there.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        self.ways = self.ways.saturating_mul(bound);
        match &mut self.way {
            Way::Nothing => 0,
            Way::Everything => bound - 1,
            Way::Number(rest) => {
                let answer = *rest % bound;
                *rest /= bound;
                answer
            }
            Way::Chance(prng) => usize::try_from(prng.below(bound as u64)).expect("below a usize"),
        }
    }

    /// Answers for each sector of a write whether it is there.
    pub(crate) fn sectors(&mut self, count: usize) -> Vec<bool> {
        // Left to chance alone, a long write would be torn each time.
        if let Way::Chance(prng) = &mut self.way
            && let fate @ 0..2 = prng.below(4)
        {
            return vec![fate == 1; count];
        }
        (0..count).map(|_| self.below(2) == 1).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_numbers_below_the_count_are_all_the_ways() {
        let answers = |way| {
            let mut choices = Choices::new(way);
            let answers = (choices.below(3), choices.sectors(2), choices.below(1));
            (answers, choices.ways())
        };
        let (least, ways) = answers(Way::Nothing);
        assert_eq!((least, ways), ((0, vec![false, false], 0), 12));
        assert_eq!(answers(Way::Everything).0, (2, vec![true, true], 0));
        let all: BTreeSet<_> = (0..ways).map(|number| answers(Way::Number(number)).0).collect();
        assert_eq!(all.len(), ways);
    }

    #[test]
    fn what_cannot_be_counted_is_the_most() {
        let mut choices = Choices::new(Way::Nothing);
        choices.sectors(200);
        assert_eq!(choices.ways(), usize::MAX);
    }
}
