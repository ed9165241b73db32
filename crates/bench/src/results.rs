//! The samples of each contender in a case, and the ratios between them.
//!
//! A ratio compares samples of the same round, so a machine that changes speed favors no contender.

use anyhow::Result;

use crate::sample::Sample;
use crate::stats::median;

/// Which direction is better.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Better {
    Higher,
    Lower,
}

/// A contender's samples, one for each round, or the reason that it has none.
#[derive(Debug, Clone)]
pub(crate) enum Outcome {
    Ran(Vec<Sample>),
    /// Names what is not installed.
    Absent(String),
    Failed(String),
}

/// A contender's row in a result table.
#[derive(Debug, Clone)]
pub(crate) struct Row {
    pub(crate) name: &'static str,
    /// Whether it syncs before it acknowledges.
    pub(crate) durability: &'static str,
    /// The ratio that Alluvium should reach against it.
    pub(crate) goal: Option<f64>,
    pub(crate) outcome: Outcome,
}

impl Row {
    pub(crate) fn new(name: &'static str, durability: &'static str, goal: Option<f64>) -> Self {
        Self { name, durability, goal, outcome: Outcome::Ran(Vec::new()) }
    }

    /// Records a round. One failed round fails the contender.
    pub(crate) fn take(&mut self, round: Result<Sample>) {
        match (round, &mut self.outcome) {
            (Ok(sample), Outcome::Ran(samples)) => samples.push(sample),
            (Ok(_), Outcome::Absent(_) | Outcome::Failed(_)) => {}
            (Err(error), outcome) => *outcome = Outcome::Failed(format!("{error:#}")),
        }
    }

    /// Returns its samples, unless it is absent or failed.
    pub(crate) fn samples(&self) -> Option<&[Sample]> {
        match &self.outcome {
            Outcome::Ran(samples) => Some(samples),
            Outcome::Absent(_) | Outcome::Failed(_) => None,
        }
    }
}

/// The results of one case. The first contender is Alluvium.
#[derive(Debug, Clone)]
pub(crate) struct Contested {
    pub(crate) name: String,
    pub(crate) better: Better,
    pub(crate) contenders: Vec<Row>,
}

impl Contested {
    /// Returns how many times better Alluvium did than the contender at `position`: the median over
    /// rounds.
    pub(crate) fn ratio(&self, position: usize) -> Option<f64> {
        let ours = self.contenders.first()?.samples()?;
        let theirs = self.contenders.get(position)?.samples()?;
        let ratio = |(ours, theirs): (&Sample, &Sample)| match self.better {
            Better::Higher => ours.value / theirs.value,
            Better::Lower => theirs.value / ours.value,
        };
        let ratios: Vec<f64> = ours.iter().zip(theirs).map(ratio).collect();
        median(&ratios)
    }

    /// Names the contenders whose result differs from Alluvium's.
    pub(crate) fn disagreements(&self) -> Vec<String> {
        let checks = self.contenders.iter().map(|row| {
            let samples = row.samples().unwrap_or_default();
            samples.iter().filter_map(|sample| sample.check.as_deref()).collect()
        });
        let checks: Vec<Vec<&str>> = checks.collect();
        let Some(expected) = checks.iter().flatten().next().copied() else { return Vec::new() };
        let named = self.contenders.iter().zip(&checks);
        let differing = named.filter(|(_, checks)| checks.iter().any(|check| *check != expected));
        let messages = differing.map(|(row, checks)| {
            format!("{}: {} returned {checks:?}, not {expected}", self.name, row.name)
        });
        messages.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contested(better: Better, ours: &[f64], theirs: &[f64]) -> Contested {
        let row = |name, values: &[f64]| {
            let mut row = Row::new(name, "", None);
            values.iter().for_each(|value| row.take(Ok(Sample::of(*value))));
            row
        };
        let contenders = vec![row("ours", ours), row("theirs", theirs)];
        Contested { name: "a case".to_owned(), better, contenders }
    }

    #[test]
    fn the_ratio_pairs_rounds_and_above_one_is_always_better() {
        // The machine is three times slower in round two: the ratio of that round does not notice.
        let higher = contested(Better::Higher, &[30.0, 10.0, 20.0], &[15.0, 5.0, 20.0]);
        assert_eq!(higher.ratio(1), Some(2.0));
        let lower = contested(Better::Lower, &[1.0, 2.0, 1.0], &[3.0, 6.0, 4.0]);
        assert_eq!(lower.ratio(1), Some(3.0));
    }

    #[test]
    fn a_contender_that_failed_has_no_ratio() {
        let mut case = contested(Better::Higher, &[1.0], &[1.0]);
        case.contenders[1].take(Err(anyhow::anyhow!("no port")));
        case.contenders[1].take(Ok(Sample::of(1.0)));
        assert_eq!(case.ratio(1), None);
        assert!(matches!(&case.contenders[1].outcome, Outcome::Failed(why) if why == "no port"));
    }

    #[test]
    fn a_different_answer_is_told() {
        let mut contested = contested(Better::Lower, &[1.0], &[1.0]);
        assert_eq!(contested.disagreements(), Vec::<String>::new());
        for (row, check) in contested.contenders.iter_mut().zip(["42", "43"]) {
            row.outcome = Outcome::Ran(vec![Sample::of(1.0).checked(check.to_owned())]);
        }
        assert_eq!(contested.disagreements(), ["a case: theirs returned [\"43\"], not 42"]);
    }
}
