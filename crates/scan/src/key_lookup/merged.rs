//! Merged runs: one run for several data files whose keys overlap.
//!
//! Without them, a probe would read more parts the larger its table is. They are merged in the
//! background, each with those of a similar size, so a row is copied a logarithmic number of times.

use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use alluvium_state_machine::record::FileRecord;
use alluvium_types::{DatasetKey, FileId};

use super::parts::{LiveFile, LiveFiles};
use super::probe::Index;
use super::run::{self, FORMAT, Run};
use super::run_directory::merged_prefix_of;
use super::runs::Urgency;
use super::{Lookup, Miss, lock};

/// A part is merged with all smaller ones if it has at most this many times their rows.
const SIZE_RATIO: u64 = 2;
/// The most parts of one merge. Each holds a file descriptor.
const PARTS_MAX: usize = 64;

/// A data file in a merged run.
#[derive(Clone, bincode::Encode, bincode::Decode)]
struct Member {
    file: FileId,
    hash: [u8; 32],
    rows: u64,
}

#[derive(bincode::Encode, bincode::Decode)]
struct Header {
    /// See [`super::layout::Layout::narrow`]. The members also have one schema version.
    narrow: Vec<usize>,
    members: Vec<Member>,
}

pub(super) struct Merged {
    pub(super) name: String,
    pub(super) run: Arc<Run>,
    header: Header,
}

/// A merged run in a [`Cover`].
pub(super) struct Covering {
    pub(super) merged: Arc<Merged>,
    /// For each member, its number among the files, unless it is not live or a larger run has it.
    pub(super) numbers: Vec<Option<usize>>,
    rows: u64,
}

/// Which merged run serves each live file of a table, for one index.
pub(super) struct Cover {
    files: LiveFiles,
    /// The version of the directory that was listed.
    pub(super) listed_at: u64,
    /// With those that serve no file.
    pub(super) runs: Vec<Covering>,
    /// For each file, its place in `runs`.
    pub(super) places: Vec<Option<usize>>,
    /// One attempt is made for each cover, so one that fails is not repeated at once.
    has_merged: AtomicBool,
}

/// What a probe has read.
#[derive(Debug, Clone, Copy)]
pub(super) enum Part {
    /// By its place in [`Cover::runs`].
    Merged(usize),
    /// By its number among the files.
    File(usize),
}

/// Parts that can be merged have the same schema version and narrow columns.
pub(super) type Kind<'a> = (u32, &'a [usize]);

impl Member {
    fn of(record: &FileRecord) -> Option<Self> {
        let attested = record.attested()?;
        Some(Self { file: record.file, hash: attested.digest.blake3, rows: attested.rows })
    }
}

impl Merged {
    pub(super) fn open(name: String, file: File) -> Result<Self, Miss> {
        let run = Arc::new(Run::open(file, xxh3_64(name.as_bytes()))?);
        let (header, _) = bincode::decode_from_slice(&run.header()?, bincode::config::standard())?;
        Ok(Self { name, run, header })
    }

    pub(super) fn narrow(&self) -> &[usize] {
        &self.header.narrow
    }
}

impl Covering {
    pub(super) fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// Returns whether it serves less than half of its rows. While a table is looked up, a merge
    /// replaces the run before that.
    pub(super) fn is_obsolete(&self) -> bool {
        2 * self.rows < self.merged.header.members.iter().map(|it| it.rows).sum()
    }
}

/// Gives each file to the largest run that has it. Returns the runs, and the place of each file's.
pub(super) fn assign(
    mut all: Vec<Arc<Merged>>,
    files: &[&FileRecord],
) -> (Vec<Covering>, Vec<Option<usize>>) {
    let mut ids = Vec::from_iter(files.iter().map(|it| it.file).zip(0_usize..));
    ids.sort_unstable();
    let number_of = |member: &Member| {
        let number = ids[ids.binary_search_by_key(&member.file, |it| it.0).ok()?].1;
        (files[number].attested()?.digest.blake3 == member.hash).then_some(number)
    };
    all.sort_by_cached_key(|merged| {
        let live = merged.header.members.iter().filter(|it| number_of(it).is_some());
        std::cmp::Reverse(live.map(|it| it.rows).sum::<u64>())
    });
    let (mut runs, mut places) = (Vec::new(), vec![None; files.len()]);
    for merged in all {
        let (mut numbers, mut rows) = (Vec::new(), 0);
        for member in &merged.header.members {
            let number = number_of(member).filter(|it| places[*it].is_none());
            if let Some(number) = number {
                (places[number], rows) = (Some(runs.len()), rows + member.rows);
            }
            numbers.push(number);
        }
        runs.push(Covering { merged, numbers, rows });
    }
    (runs, places)
}

impl Cover {
    fn new(all: Vec<Arc<Merged>>, files: &LiveFiles, listed_at: u64) -> Self {
        let (runs, places) = assign(all, &Vec::from_iter(files.iter().map(|it| &*it.record)));
        Self { files: Arc::clone(files), listed_at, runs, places, has_merged: false.into() }
    }

    pub(super) fn may_merge(&self) -> bool {
        !self.has_merged.load(Ordering::Relaxed)
    }

    /// Returns the live files of a part.
    pub(super) fn files_of(&self, part: Part) -> Vec<Option<&Arc<LiveFile>>> {
        match part {
            Part::File(number) => vec![Some(&self.files[number])],
            Part::Merged(place) => {
                self.runs[place].numbers.iter().map(|it| Some(&self.files[(*it)?])).collect()
            }
        }
    }

    fn rows_of(&self, part: Part) -> u64 {
        match part {
            Part::File(number) => self.files[number].rows,
            Part::Merged(place) => self.runs[place].rows,
        }
    }

    /// Returns some parts of one kind that are worth merging.
    fn choose(&self, mut parts: Vec<(Kind<'_>, Part)>) -> Option<Vec<Part>> {
        parts.sort_by_key(|(kind, part)| (*kind, self.rows_of(*part)));
        parts.chunk_by(|one, other| one.0 == other.0).find_map(|alike| {
            let (mut smaller, mut count) = (0, 0);
            for (nth, (_, part)) in alike.iter().enumerate().take(PARTS_MAX) {
                count = if self.rows_of(*part) <= SIZE_RATIO * smaller { nth + 1 } else { count };
                smaller += self.rows_of(*part);
            }
            (1 < count).then(|| alike[..count].iter().map(|it| it.1).collect())
        })
    }
}

/// Returns what the names of the merged runs of an index begin with.
fn prefix_of(dataset: DatasetKey, index: &Index) -> Result<String, Miss> {
    let inputs = (FORMAT, arrow::ARROW_VERSION, index.id);
    let inputs = bincode::encode_to_vec(inputs, bincode::config::standard())?;
    Ok(merged_prefix_of(dataset, xxh3_128(&inputs)))
}

impl Lookup<'_> {
    pub(super) fn cover(&self, files: &LiveFiles, index: &Index) -> Result<Arc<Cover>, Miss> {
        let (runs, id) = (&self.caches.runs, (self.dataset.key(), index.id));
        let (version, cached) = (runs.directory.version(), lock(&runs.covers).get(&id));
        let all = match cached.filter(|it| it.listed_at == version) {
            Some(cover) if Arc::ptr_eq(&cover.files, files) => return Ok(cover),
            Some(cover) => cover.runs.iter().map(|it| Arc::clone(&it.merged)).collect(),
            None if files.len() < 2 => Vec::new(),
            None => {
                self.allow_blocking()?;
                runs.directory.merged(&prefix_of(id.0, index)?)?
            }
        };
        let cover = Arc::new(Cover::new(all, files, version));
        lock(&runs.covers).put(id, Arc::clone(&cover), 0);
        Ok(cover)
    }

    /// Starts to merge some of the parts that one range has reached, if that is worth it.
    pub(super) fn merge(&self, cover: &Arc<Cover>, index: &Index, parts: Vec<(Kind<'_>, Part)>) {
        let (Some(parts), Ok(prefix)) = (cover.choose(parts), prefix_of(self.dataset.key(), index))
        else {
            return;
        };
        if cover.has_merged.swap(true, Ordering::Relaxed) {
            return;
        }
        let (cover, index, epoch) =
            (Arc::clone(cover), index.clone(), self.caches.runs.directory.epoch());
        // The prefix stands for the name, so an index has one merge at a time.
        self.start_build(prefix.clone(), Urgency::Background, move |lookup| {
            Box::pin(async move {
                let merge = Merge { lookup, cover: &cover, index: &index, epoch };
                if merge.write(&prefix, &parts).await.is_err() {
                    tracing::debug!(target: "alluvium_query", prefix, "could not merge runs");
                }
            })
        });
    }
}

struct Merge<'a> {
    lookup: &'a Lookup<'a>,
    cover: &'a Cover,
    index: &'a Index,
    epoch: u64,
}

impl Merge<'_> {
    /// Returns the name and the run of a part, with its narrow columns. It builds a missing run.
    async fn input(&self, part: Part) -> Result<(String, Arc<Run>, Vec<usize>), Miss> {
        match part {
            Part::Merged(place) => {
                let Merged { name, run, header } = &*self.cover.runs[place].merged;
                Ok((name.clone(), Arc::clone(run), header.narrow.clone()))
            }
            Part::File(number) => {
                let file = self.lookup.open_uncached(&self.cover.files[number], self.index).await?;
                let (name, run) = file.stored_run(self.index, self.epoch).await?;
                Ok((name, run, file.layout.narrow.clone()))
            }
        }
    }

    /// Replaces the runs of some parts with one.
    async fn write(&self, prefix: &str, parts: &[Part]) -> Result<(), Miss> {
        let (runs, mut header) =
            (&self.lookup.caches.runs, Header { narrow: Vec::new(), members: Vec::new() });
        let (mut names, mut inputs) = (Vec::new(), Vec::new());
        for &part in parts {
            let (name, run, narrow) = self.input(part).await?;
            let mut numbers = Vec::new();
            for member in self.cover.files_of(part).into_iter().map(|it| Member::of(&it?.record)) {
                numbers.push(member.as_ref().map(|_| header.members.len()));
                header.members.extend(member);
            }
            header.narrow = narrow;
            names.push(name);
            inputs.push((run, numbers));
        }
        runs.directory.check_space(inputs.iter().map(|it| it.0.len_bytes()).sum::<u64>() / 2)?;
        let header = bincode::encode_to_vec(header, bincode::config::standard())?;
        let name = format!("{prefix}{:032x}", xxh3_128(&header));
        let (file, seed) = (runs.directory.create(&name, self.epoch)?, xxh3_64(name.as_bytes()));
        let goes_on = || runs.directory.epoch() == self.epoch;
        let outcome = run::merge(&inputs, &header, file, seed, goes_on).await;
        if runs.directory.finish(&name, outcome) {
            runs.replace(&names);
        }
        outcome
    }
}
