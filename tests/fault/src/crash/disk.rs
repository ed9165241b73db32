//! A directory on a disk, as a power cut may leave it at any moment of a trace.
//!
//! The model. Durable is what fsync(2) promises: a file's bytes and length once the file is synced, and the names in a
//! directory once that is synced. A write through `O_DSYNC` is durable alone. Of all else, any of this may be there:
//!
//! - **bytes**: of each sector of 512 bytes, what the process had there after any of the writes since. A disk writes
//!   sectors whole and in any order. ext4 with `data=ordered` does not keep the order of overwrites either: see Pillai and
//!   others, "All File Systems Are Not Created Equal" (OSDI 2014), whose tool ALICE this follows;
//! - **lengths**: a file may have grown without its bytes, which are zeros then. One that was cut may be as it was, and
//!   then has nothing that was written after;
//! - **names**: see [`Names`]. A rename is atomic. The sync of a file alone makes no name durable, though ext4 does that.
//!
//! The model allows every state that ext4 with `data=ordered` may leave.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::choices::{Choices, Way};
use super::state::State;
use super::trace::Event;

/// Bytes that a disk writes whole or not at all.
const SECTOR: usize = 512;
/// The directory that was recorded.
const ROOT: usize = 0;

/// Which changes of names may be there without the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Names {
    /// The first of them, any number: ext4 keeps all names in one journal. The sync of a directory makes all durable that
    /// came before.
    Journal,
    /// Of each file the first, any number, whatever became of other files. The sync of a directory makes its own names
    /// durable. This is less than any journal keeps.
    Free,
}

/// A name in a directory.
type Place = (usize, String);
/// What the names stand for.
type Tree = BTreeMap<Place, usize>;

/// A change of the names of a file.
#[derive(Debug)]
struct Naming {
    file: usize,
    from: Option<Place>,
    to: Option<Place>,
}

/// A change of a file's content.
#[derive(Debug)]
struct Change {
    what: What,
    is_durable: bool,
}

#[derive(Debug)]
enum What {
    Write { offset: usize, bytes: Vec<u8>, grows: bool },
    Cut { length: usize },
}

#[derive(Debug, Default)]
struct File {
    is_directory: bool,
    /// What is there after any power cut.
    durable: Vec<u8>,
    /// What came since.
    changes: Vec<Change>,
    /// Its bytes, for the process.
    length: usize,
}

/// A directory that a process changes.
#[derive(Debug)]
pub(crate) struct Disk {
    rule: Names,
    files: Vec<File>,
    /// Which file has an inode now.
    inodes: BTreeMap<u64, usize>,
    /// The names, for the process.
    names: Tree,
    durable_names: Tree,
    /// What happened to names since.
    namings: Vec<Naming>,
}

impl Disk {
    pub(crate) fn new(rule: Names) -> Self {
        Self {
            rule,
            files: vec![File { is_directory: true, ..File::default() }],
            inodes: BTreeMap::new(),
            names: Tree::new(),
            durable_names: Tree::new(),
            namings: Vec::new(),
        }
    }

    /// Takes a call that did not return yet: whatever it does may be there or not. Says whether it does anything.
    pub(crate) fn begin(&mut self, event: &Event) -> bool {
        match event {
            Event::Created { inode, path, is_directory } => {
                if path.trim_matches('/').is_empty() {
                    self.inodes.insert(*inode, ROOT);
                    return false;
                }
                let Some(place) = self.place(path) else { return false };
                let file = self.files.len();
                self.files.push(File { is_directory: *is_directory, ..File::default() });
                self.inodes.insert(*inode, file);
                self.name(Naming { file, from: None, to: Some(place) })
            }
            Event::Wrote { inode, offset, bytes, .. } => {
                let end = offset + bytes.len();
                let Some(file) = self.file(*inode) else { return false };
                let grows = file.length < end;
                file.length = file.length.max(end);
                let what = What::Write { offset: *offset, bytes: bytes.clone(), grows };
                file.changes.push(Change { what, is_durable: false });
                true
            }
            Event::Cut { inode, length } => {
                let Some(file) = self.file(*inode) else { return false };
                if file.length == *length {
                    return false;
                }
                file.length = *length;
                file.changes
                    .push(Change { what: What::Cut { length: *length }, is_durable: false });
                true
            }
            Event::Renamed { from, to } => self.move_name(Some(from), Some(to)),
            Event::Linked { from, to } => {
                let file = self.place(from).and_then(|place| self.names.get(&place).copied());
                let Some(file) = file else { return false };
                let to = self.place(to);
                self.name(Naming { file, from: None, to })
            }
            Event::Removed { path } => self.move_name(Some(path), None),
            Event::Synced { .. } | Event::Said(_) => false,
        }
    }

    /// Lets that call return, with what this promises.
    pub(crate) fn finish(&mut self, event: &Event) {
        match event {
            Event::Wrote { inode, is_through: true, .. } => {
                let Some(file) = self.file(*inode) else { return };
                file.settle_last();
            }
            Event::Synced { inode } => {
                let Some(&number) = self.inodes.get(inode) else { return };
                match self.files[number].is_directory {
                    true => self.settle_names(number),
                    false => self.files[number].settle(),
                }
            }
            Event::Wrote { .. }
            | Event::Created { .. }
            | Event::Cut { .. }
            | Event::Renamed { .. }
            | Event::Linked { .. }
            | Event::Removed { .. }
            | Event::Said(_) => {}
        }
    }

    /// Returns how many ways a power cut may go now.
    pub(crate) fn ways(&self) -> usize {
        let mut choices = Choices::new(Way::Nothing);
        drop(self.left(&mut choices));
        choices.ways()
    }

    /// Returns what a power cut leaves now.
    pub(crate) fn left(&self, choices: &mut Choices) -> State {
        let names = self.names_left(choices);
        // All are asked, also those whose names are lost: so the questions are the same each time.
        let changed = self.files.iter().enumerate().filter(|(_, file)| !file.changes.is_empty());
        let changed: BTreeMap<usize, Vec<u8>> =
            changed.map(|(number, file)| (number, file.left(choices))).collect();
        let mut state = State::default();
        let mut directories = vec![(ROOT, String::new())];
        while let Some((directory, above)) = directories.pop() {
            let inside = (directory, String::new())..(directory + 1, String::new());
            for ((_, name), &number) in names.range(inside) {
                let path = if above.is_empty() { name.clone() } else { format!("{above}/{name}") };
                let file = &self.files[number];
                if file.is_directory {
                    state.directories.insert(path.clone());
                    directories.push((number, path));
                } else {
                    let content = changed.get(&number).unwrap_or(&file.durable);
                    state.files.insert(path, content.clone());
                }
            }
        }
        state
    }

    fn names_left(&self, choices: &mut Choices) -> Tree {
        let mut names = self.durable_names.clone();
        match self.rule {
            Names::Journal => {
                let kept = choices.below(self.namings.len() + 1);
                self.namings.iter().take(kept).for_each(|naming| naming.apply(&mut names));
            }
            Names::Free => {
                let mut kept: BTreeMap<usize, usize> = BTreeMap::new();
                for naming in &self.namings {
                    *kept.entry(naming.file).or_default() += 1;
                }
                for count in kept.values_mut() {
                    *count = choices.below(*count + 1);
                }
                for naming in &self.namings {
                    let left = kept.get_mut(&naming.file).expect("counted above");
                    if *left > 0 {
                        *left -= 1;
                        naming.apply(&mut names);
                    }
                }
            }
        }
        names
    }

    fn file(&mut self, inode: u64) -> Option<&mut File> {
        self.files.get_mut(*self.inodes.get(&inode)?)
    }

    /// Returns the place of a path; none for the root, and below a directory that the trace does not know.
    fn place(&self, path: &str) -> Option<Place> {
        let mut parts = path.split('/').filter(|part| !part.is_empty()).peekable();
        let mut directory = ROOT;
        loop {
            let place = (directory, parts.next()?.to_owned());
            if parts.peek().is_none() {
                return Some(place);
            }
            directory = *self.names.get(&place)?;
        }
    }

    fn move_name(&mut self, from: Option<&str>, to: Option<&str>) -> bool {
        let from = from.and_then(|path| self.place(path));
        let Some(&file) = from.as_ref().and_then(|place| self.names.get(place)) else {
            return false;
        };
        let to = to.and_then(|path| self.place(path));
        self.name(Naming { file, from, to })
    }

    fn name(&mut self, naming: Naming) -> bool {
        naming.apply(&mut self.names);
        self.namings.push(naming);
        true
    }

    /// Makes the names of a synced directory durable, and those that cannot be without them.
    fn settle_names(&mut self, directory: usize) {
        let namings = std::mem::take(&mut self.namings);
        let synced = |naming: &Naming| self.rule == Names::Journal || naming.is_in(directory);
        let last: BTreeMap<usize, usize> = namings
            .iter()
            .enumerate()
            .filter(|(_, naming)| synced(naming))
            .map(|(position, naming)| (naming.file, position))
            .collect();
        for (position, naming) in namings.into_iter().enumerate() {
            match last.get(&naming.file) {
                Some(last) if position <= *last => naming.apply(&mut self.durable_names),
                Some(_) | None => self.namings.push(naming),
            }
        }
        self.forget_the_nameless();
    }

    /// Drops what no name can lead to any more, whatever happens.
    fn forget_the_nameless(&mut self) {
        let mut named: BTreeSet<usize> = BTreeSet::from([ROOT]);
        named.extend(self.names.values().chain(self.durable_names.values()));
        named.extend(self.namings.iter().map(|naming| naming.file));
        self.inodes.retain(|_, file| named.contains(file));
        for (number, file) in self.files.iter_mut().enumerate() {
            if !named.contains(&number) {
                *file = File::default();
            }
        }
    }
}

impl Naming {
    fn apply(&self, names: &mut Tree) {
        if let Some(from) = &self.from
            && names.get(from) == Some(&self.file)
        {
            names.remove(from);
        }
        if let Some(to) = &self.to {
            names.insert(to.clone(), self.file);
        }
    }

    fn is_in(&self, directory: usize) -> bool {
        [&self.from, &self.to].into_iter().flatten().any(|place| place.0 == directory)
    }
}

impl File {
    /// Makes all durable.
    fn settle(&mut self) {
        for change in std::mem::take(&mut self.changes) {
            match change.what {
                What::Write { offset, bytes, .. } => put(&mut self.durable, offset, &bytes),
                What::Cut { length } => self.durable.resize(length, 0),
            }
        }
    }

    /// Makes the last write durable, and what it stands on.
    fn settle_last(&mut self) {
        for change in &mut self.changes {
            change.is_durable |= matches!(change.what, What::Cut { .. });
        }
        self.changes.last_mut().expect("a write returns after it began").is_durable = true;
        if self.changes.iter().all(|change| change.is_durable) {
            self.settle();
        }
    }

    /// Returns the bytes that a power cut leaves.
    fn left(&self, choices: &mut Choices) -> Vec<u8> {
        // Of each sector, the last write that is there: it took along what the ones before had put beside it.
        let mut last: BTreeMap<usize, usize> = BTreeMap::new();
        let mut lengths = Vec::new();
        let mut is_over = false;
        for (number, Change { what, is_durable }) in self.changes.iter().enumerate() {
            let has_length = match what {
                What::Write { grows, .. } => {
                    let sectors = what.sectors();
                    let kept = match is_durable {
                        true => vec![true; sectors.len()],
                        false => choices.sectors(sectors.len()),
                    };
                    let kept = sectors.zip(kept).filter(|(_, is_kept)| *is_kept && !is_over);
                    last.extend(kept.map(|(sector, _)| (sector, number)));
                    *grows && choices.below(2) == 1
                }
                What::Cut { .. } => *is_durable || choices.below(2) == 1,
            };
            is_over |= matches!(what, What::Cut { .. }) && !has_length;
            if !is_over {
                lengths.push(has_length);
            }
        }
        let mut left = self.durable.clone();
        for ((number, change), has_length) in self.changes.iter().enumerate().zip(lengths) {
            match &change.what {
                What::Write { offset, bytes, .. } => {
                    let (offset, end) = (*offset, offset + bytes.len());
                    if has_length && left.len() < end {
                        left.resize(end, 0);
                    }
                    for sector in change.what.sectors() {
                        if last.get(&sector).is_some_and(|last| number <= *last) {
                            let from = offset.max(sector * SECTOR);
                            let to = end.min((sector + 1) * SECTOR);
                            put(&mut left, from, &bytes[from - offset..to - offset]);
                        }
                    }
                }
                What::Cut { length } => left.resize(*length, 0),
            }
        }
        left
    }
}

impl What {
    /// Returns the sectors that it writes to.
    fn sectors(&self) -> Range<usize> {
        match self {
            Self::Write { offset, bytes, .. } => {
                offset / SECTOR..(offset + bytes.len()).div_ceil(SECTOR)
            }
            Self::Cut { .. } => 0..0,
        }
    }
}

fn put(content: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if content.len() < end {
        content.resize(end, 0);
    }
    content[offset..end].copy_from_slice(bytes);
}

#[cfg(test)]
mod tests;
