//! Mutated inputs, for tests of code that parses bytes from a disk, a network or a user.
//!
//! A corpus and a seed give the same inputs on every machine.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use crate::Prng;

/// Where the corpora of the fuzz targets are kept, in the checkout.
const CORPORA: &str = "fuzz/corpus";
/// No changed input is longer, but for those that are kept as they are.
const INPUT_BYTES_MAX: usize = 64 * 1024;
/// Numbers at which lengths and counts go wrong.
const EDGES: [u64; 8] = [0, 1, 0x7f, 0xff, 0xffff, 0x7fff_ffff, 0xffff_ffff, 0x7fff_ffff_ffff_ffff];

/// The inputs that are kept for one fuzz target.
#[derive(Debug)]
pub struct Corpus {
    inputs: Vec<Vec<u8>>,
}

/// What became of the inputs that were tried. A search that is only taken, or only refused, finds nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tried {
    /// Inputs that were read as something.
    pub taken: u64,
    /// Inputs that were refused.
    pub refused: u64,
}

/// Finds the corpora above the package that is tested: the checkout in which it runs, whichever one compiled this.
fn corpora() -> PathBuf {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo says what it tests");
    let mut above = Path::new(&package).ancestors().map(|directory| directory.join(CORPORA));
    above.find(|directory| directory.is_dir()).expect("the checkout has corpora")
}

impl Corpus {
    /// Reads the inputs that are kept for `target`, in the order of their names.
    ///
    /// # Panics
    /// When there are none.
    #[must_use]
    pub fn of(target: &str) -> Self {
        let directory = corpora().join(target);
        let files = fs::read_dir(&directory).expect("each target has a corpus");
        let mut paths: Vec<_> =
            files.map(|file| file.expect("a directory can be listed").path()).collect();
        paths.sort_unstable();
        let inputs: Vec<_> =
            paths.iter().map(|path| fs::read(path).expect("a corpus has files only")).collect();
        assert!(!inputs.is_empty(), "{} is empty", directory.display());
        Self { inputs }
    }

    /// Has `read` take or refuse each kept input, and then `changes` that `seed` makes of them.
    ///
    /// # Panics
    /// When `read` does, with the input: it can be put into the corpus.
    pub fn search(&self, seed: u64, changes: u64, read: impl Fn(&[u8]) -> bool) -> Tried {
        let mut tried = Tried::default();
        let mut try_one = |input: &[u8]| match catch_unwind(AssertUnwindSafe(|| read(input))) {
            Ok(true) => tried.taken += 1,
            Ok(false) => tried.refused += 1,
            Err(_said) => panic!("it broke its promise for \"{}\"", input.escape_ascii()),
        };
        self.inputs.iter().for_each(|input| try_one(input));
        let mut prng = Prng::from_seed(seed);
        for _ in 0..changes {
            try_one(&self.changed(&mut prng));
        }
        tried
    }

    /// Returns one of the inputs with one to four changes.
    fn changed(&self, prng: &mut Prng) -> Vec<u8> {
        let mut bytes = self.any(prng).to_vec();
        for _ in 0..=prng.below(4) {
            self.change(prng, &mut bytes);
            bytes.truncate(INPUT_BYTES_MAX);
        }
        bytes
    }

    fn any(&self, prng: &mut Prng) -> &[u8] {
        prng.pick(&self.inputs).expect("a corpus is never empty")
    }

    fn change(&self, prng: &mut Prng, bytes: &mut Vec<u8>) {
        let (from, to) = (below(prng, bytes.len() + 1), below(prng, bytes.len() + 1));
        let (from, to) = (from.min(to), from.max(to));
        match prng.below(7) {
            0 => bytes.truncate(to),
            1 => drop(bytes.drain(from..to)),
            2 => bytes.extend_from_within(from..to),
            3 => {
                let other = self.any(prng);
                let start = below(prng, other.len() + 1);
                bytes.splice(from..to, other[start..].iter().copied());
            }
            4 => {
                let number = prng.pick(&EDGES).expect("there are some").to_le_bytes();
                let width = 1 << prng.below(4);
                let room = bytes.len().min(from + width);
                bytes[from..room].copy_from_slice(&number[..room - from]);
            }
            5 => bytes.insert(from, any_byte(prng)),
            _ => {
                if let Some(byte) = bytes.get_mut(from) {
                    *byte = any_byte(prng);
                }
            }
        }
    }
}

fn below(prng: &mut Prng, bound: usize) -> usize {
    let bound = u64::try_from(bound).expect("a length has at most 64 bits");
    usize::try_from(prng.below(bound)).expect("it is below a length")
}

fn any_byte(prng: &mut Prng) -> u8 {
    u8::try_from(prng.below(256)).expect("below 256")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn corpus() -> Corpus {
        Corpus { inputs: vec![b"one".to_vec(), b"and another".to_vec(), Vec::new()] }
    }

    #[test]
    fn a_seed_gives_the_same_inputs_again_and_they_differ() {
        let inputs = |seed| {
            let seen = std::cell::RefCell::new(Vec::new());
            let tried = corpus().search(seed, 1_000, |input| {
                seen.borrow_mut().push(input.to_vec());
                input.len() < 8
            });
            assert_eq!(tried.taken + tried.refused, 1_003);
            assert!(tried.taken > 100 && tried.refused > 100, "{tried:?}");
            seen.into_inner()
        };
        let first = inputs(1);
        assert_eq!(first, inputs(1));
        let distinct: std::collections::BTreeSet<_> = first.iter().collect();
        assert!(distinct.len() > 500, "{} of 1,003 differ", distinct.len());
    }

    #[test]
    fn an_input_that_breaks_a_promise_is_shown() {
        let search = || {
            corpus().search(1, 0, |input| {
                assert!(!input.ends_with(b"other"), "a promise");
                true
            })
        };
        let said = catch_unwind(search).expect_err("one ends like that");
        let said = said.downcast_ref::<String>().expect("a text");
        assert!(said.ends_with("\"and another\""), "{said}");
    }
}
