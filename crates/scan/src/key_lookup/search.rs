//! Merges the pages, the runs and the unsealed rows that a probe reaches, and applies tombstones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use arrow::array::RecordBatch;
use futures::FutureExt as _;

use alluvium_rows::slice_bytes;
use alluvium_types::LogIndex;

use super::files::{FileRow, OpenFile};
use super::history::HistoryAt;
use super::merged::{Cover, Covering, Part};
use super::parts::Parts;
use super::probe::{KeyRange, Probe};
use super::run::{Entry, Run};
use super::runs::Urgency;
use super::{BYTES_MAX, EXAMINED_MAX, Lookup, Miss, ROWS_MAX};

/// The most rows of runs that one lookup waits for.
const AWAITED_ROWS_MAX: u64 = 4 << 20;
/// If one range is in the pages of more files, those get a merged run too.
const PAGED_FILES_MAX: usize = 4;

/// Where a visible row is.
enum Place {
    /// By the number of the file among the table's.
    File(usize, FileRow),
    /// By the delta and the row in it.
    Log((LogIndex, usize), RecordBatch),
}

/// What tells the rows of a table apart at one index. They are ordered as in a scan.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RowId {
    File(usize, usize),
    Log((LogIndex, usize)),
}

impl Place {
    fn id(&self) -> RowId {
        match self {
            Self::File(number, row) => RowId::File(*number, row.position),
            Self::Log(at, _) => RowId::Log(*at),
        }
    }
}

/// The result of a search.
pub(super) struct Found {
    /// One for each row of `batches`, ascending.
    pub(super) ids: Vec<RowId>,
    pub(super) batches: Vec<RecordBatch>,
}

/// The rows of one range.
struct Hits<'a> {
    probe: &'a Probe,
    /// It shrinks once enough rows are known.
    range: KeyRange,
    all: Vec<(Vec<u8>, Place)>,
    bytes: u64,
}

impl Hits<'_> {
    fn push(&mut self, key: Vec<u8>, place: Place) -> Result<(), Miss> {
        self.bytes += key.len() as u64
            + match &place {
                Place::File(_, row) => row.values.len() as u64,
                Place::Log(_, row) => slice_bytes(row),
            };
        self.all.push((key, place));
        let fits = self.probe.limit.is_some() || self.all.len() <= ROWS_MAX;
        if fits && self.bytes <= BYTES_MAX { Ok(()) } else { Err(Miss::NeedsScan) }
    }

    /// Keeps the first rows, and excludes the keys that cannot precede them.
    fn narrow(&mut self) {
        let Some(limit) = self.probe.limit.filter(|it| it.rows <= self.all.len()) else { return };
        match limit.is_descending {
            true => self.all.sort_by(|one, other| other.0.cmp(&one.0)),
            false => self.all.sort_by(|one, other| one.0.cmp(&other.0)),
        }
        self.all.truncate(limit.rows);
        let Some((last, _)) = self.all.last() else { return };
        match limit.is_descending {
            true => self.range.start = KeyRange::of_prefix(last).end,
            false => self.range.end.clone_from(last),
        }
    }
}

struct Search<'a> {
    lookup: &'a Lookup<'a>,
    probe: &'a Probe,
    parts: &'a Parts,
    cover: Arc<Cover>,
    history: HistoryAt<'a>,
    /// The files without a merged run that were read, by their numbers, with their own runs.
    files: BTreeMap<usize, (OpenFile<'a>, Option<Arc<Run>>)>,
    /// The rows of files that were checked against the tombstones.
    examined: usize,
    awaited_rows: u64,
}

impl Lookup<'_> {
    /// Returns the visible rows that a probe selects, in the order of a scan. Each counts for its
    /// limit.
    pub(super) async fn search(&self, parts: &Parts, probe: &Probe) -> Result<Found, Miss> {
        let version = self.caches.runs.directory.version();
        match self.search_once(parts, probe).await {
            // A merge may have replaced a run that it was about to read.
            Err(Miss::NeedsScan) if self.caches.runs.directory.version() != version => {
                self.search_once(parts, probe).boxed().await
            }
            found => found,
        }
    }

    async fn search_once(&self, parts: &Parts, probe: &Probe) -> Result<Found, Miss> {
        let history = self.history(parts, &probe.index)?;
        let files = BTreeMap::new();
        let mut search = Search {
            lookup: self,
            probe,
            parts,
            cover: self.cover(&parts.files, &probe.index)?,
            history,
            files,
            examined: 0,
            awaited_rows: 0,
        };
        let (mut places, mut bytes) = (Vec::new(), 0);
        for range in probe.ranges.iter().filter(|it| !it.is_empty()) {
            let mut hits = Hits { probe, range: range.clone(), all: Vec::new(), bytes };
            search.add_files(&mut hits).await?;
            search.add_unsealed(&mut hits)?;
            bytes = hits.bytes;
            places.extend(hits.all.into_iter().map(|it| it.1));
            if ROWS_MAX < places.len() {
                return Err(Miss::NeedsScan);
            }
        }
        places.sort_by_key(Place::id);
        let ids = places.iter().map(Place::id).collect();
        Ok(Found { ids, batches: search.read(places).await? })
    }
}

impl Search<'_> {
    async fn add_files(&mut self, hits: &mut Hits<'_>) -> Result<(), Miss> {
        let (probe, parts) = (self.probe, self.parts);
        let deleted_at = match probe.has_whole_keys {
            true => self.history.deleted_at(&hits.range.start)?,
            false => LogIndex(0),
        };
        // The bounds of a file are those of the table's key.
        let may_have = |number: &usize, range: &KeyRange| {
            let file = &parts.files[*number];
            deleted_at <= file.hidden_after
                && !range.is_empty()
                && (!probe.index.is_primary() || file.keys.overlaps(range))
        };
        let (cover, mut reached, mut paged) = (Arc::clone(&self.cover), Vec::new(), Vec::new());
        for (place, own) in cover.runs.iter().enumerate().filter(|it| !it.1.is_empty()) {
            if own.numbers.iter().flatten().any(|it| may_have(it, &hits.range)) {
                let discard =
                    || self.lookup.caches.runs.replace(std::slice::from_ref(&own.merged.name));
                self.examined += self.add_run(&own.merged.run, &own.numbers, hits, discard)?;
                reached.push(Part::Merged(place));
            }
        }
        let is_left = |it: &usize| cover.places[*it].is_none() && may_have(it, &hits.range);
        let mut files = Vec::from_iter((0..parts.files.len()).filter(is_left));
        probe.sort(&mut files, |number| &parts.files[*number].keys);
        for number in files {
            if !may_have(&number, &hits.range) {
                continue;
            }
            if !self.files.contains_key(&number) {
                let file = self.lookup.open(&parts.files[number], &probe.index).await?;
                let run = self.run_of(&file).await?;
                self.files.insert(number, (file, run));
            }
            let (file, run) = &self.files[&number];
            match file.layout.pages_for(&hits.range) {
                Some(pages) if pages.within(&hits.range).next().is_none() => continue,
                Some(_) => paged.push(Part::File(number)),
                None => reached.push(Part::File(number)),
            }
            self.examined += match run {
                Some(run) => self
                    .add_run(run, &[Some(number)], hits, || file.discard_run(&probe.index, run))?,
                None => self.add_pages(number, file, hits).await?,
            };
        }
        if PAGED_FILES_MAX < paged.len() {
            reached.append(&mut paged);
        }
        if 1 < reached.len() && probe.may_build && cover.may_merge() {
            self.merge(&reached);
        }
        Ok(())
    }

    fn merge(&self, reached: &[Part]) {
        let with_kind = |&part: &Part| {
            let (number, narrow) = match part {
                Part::File(number) => (number, &self.files[&number].0.layout.narrow[..]),
                Part::Merged(place) => {
                    let Covering { merged, numbers, .. } = &self.cover.runs[place];
                    (*numbers.iter().flatten().next().expect("it was reached"), merged.narrow())
                }
            };
            ((self.parts.files[number].record.schema_version.0, narrow), part)
        };
        self.lookup.merge(&self.cover, &self.probe.index, reached.iter().map(with_kind).collect());
    }

    /// Returns `None` if the pages of a file serve it.
    async fn run_of(&mut self, file: &OpenFile<'_>) -> Result<Option<Arc<Run>>, Miss> {
        let (layout, index) = (&file.layout, &self.probe.index);
        let is_paged = layout.serves(self.probe);
        if is_paged && !layout.has_run.load(Ordering::Relaxed) {
            return Ok(None);
        }
        match file.run(index)? {
            None if !is_paged => self.built_run(file).boxed().await.map(Some),
            None => {
                layout.has_run.store(false, Ordering::Relaxed);
                Ok(None)
            }
            run => Ok(run),
        }
    }

    async fn built_run(&mut self, file: &OpenFile<'_>) -> Result<Arc<Run>, Miss> {
        let is_listed = self.cover.listed_at == self.lookup.caches.runs.directory.version();
        if !is_listed || !self.probe.may_build {
            return Err(Miss::NeedsScan);
        }
        let index = &self.probe.index;
        self.awaited_rows += file.file.rows;
        if AWAITED_ROWS_MAX < self.awaited_rows {
            for (file, _) in
                self.parts.files.iter().zip(&self.cover.places).filter(|it| it.1.is_none())
            {
                let file = self.lookup.open(file, index).await?;
                if !file.layout.serves(self.probe) && file.run(index)?.is_none() {
                    file.build_run(index, Urgency::Background)?;
                }
            }
            return Err(Miss::NeedsScan);
        }
        let build = file.build_run(index, Urgency::Awaited)?;
        if build.urgency == Urgency::Awaited {
            // Nothing is sent: the sender is dropped.
            build.ended.await.unwrap_or_default();
        }
        file.run(index)?.ok_or(Miss::NeedsScan)
    }

    /// Returns the number of rows that it has examined. `numbers` are those of the run's files.
    fn add_run(
        &self,
        run: &Run,
        numbers: &[Option<usize>],
        hits: &mut Hits<'_>,
        discard: impl FnOnce(),
    ) -> Result<usize, Miss> {
        let (range, mut examined, mut found) = (hits.range.clone(), 0, 0);
        let mut add = |entry: &Entry<'_>| {
            examined += 1;
            let deleted_at = self.deleted_at(&entry.key[entry.key_start..], examined)?;
            if let Some(number) = *numbers.get(entry.member).ok_or(Miss::NeedsScan)?
                && deleted_at <= self.parts.files[number].visible_after.max(entry.written_at)
            {
                let row = FileRow { position: entry.position, values: entry.values.into() };
                hits.push(entry.key.to_vec(), Place::File(number, row))?;
                found += 1;
            }
            Ok(found < self.probe.rows_max())
        };
        let mut outcome: Result<bool, Miss> = Ok(true);
        run.visit(&range, self.probe.is_descending(), |entry| {
            outcome = add(entry);
            outcome == Ok(true)
        })
        .inspect_err(|_| discard())?;
        hits.narrow();
        outcome.map(|_| examined)
    }

    /// Returns the number of rows that it has examined.
    async fn add_pages(
        &self,
        number: usize,
        file: &OpenFile<'_>,
        hits: &mut Hits<'_>,
    ) -> Result<usize, Miss> {
        let pages = file.layout.pages_for(&hits.range).ok_or(Miss::NeedsScan)?;
        let (mut pages, mut examined) = (Vec::from_iter(pages.within(&hits.range)), 0);
        self.probe.sort(&mut pages, |page| &page.keys);
        for page in pages {
            if hits.range.is_empty() || !page.keys.overlaps(&hits.range) {
                continue;
            }
            let keys = file.key_index(page, &self.probe.index).await?;
            let (mut ranks, mut found) = (keys.within(&hits.range), 0);
            let is_descending = self.probe.is_descending();
            while found < self.probe.rows_max()
                && let Some(rank) = if is_descending { ranks.next_back() } else { ranks.next() }
            {
                examined += 1;
                let ((key, key_start), position) =
                    (keys.key(rank), page.rows.start + keys.row(rank));
                if file.is_visible(position, self.deleted_at(&key[key_start..], examined)?).await? {
                    hits.push(
                        key,
                        Place::File(number, FileRow { position, values: Box::default() }),
                    )?;
                    found += 1;
                }
            }
            hits.narrow();
        }
        Ok(examined)
    }

    fn deleted_at(&self, key: &[u8], examined: usize) -> Result<LogIndex, Miss> {
        match self.examined + examined <= EXAMINED_MAX {
            true => self.history.deleted_at(key),
            false => Err(Miss::NeedsScan),
        }
    }

    /// It comes after the files: the history still has the keys of the last seal, and a narrow range
    /// skips most of them.
    fn add_unsealed(&self, hits: &mut Hits<'_>) -> Result<(), Miss> {
        for fact in self.history.rows_in(&hits.range, self.probe)? {
            match self.lookup.read_log(fact.index, fact.row)? {
                Some(row) => hits.push(fact.key.into(), Place::Log((fact.index, fact.row), row))?,
                // It has taken the place of a row within the limit.
                None if self.probe.limit.is_some() => return Err(Miss::NeedsScan),
                None => {}
            }
        }
        hits.narrow();
        Ok(())
    }

    /// `places` are in the order of a scan.
    async fn read(&self, places: Vec<Place>) -> Result<Vec<RecordBatch>, Miss> {
        let (mut sealed, mut unsealed) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        for place in places {
            match place {
                Place::File(number, row) => sealed.entry(number).or_default().push(row),
                Place::Log(_, row) => unsealed.push(row),
            }
        }
        let mut bytes_left = BYTES_MAX.saturating_sub(unsealed.iter().map(slice_bytes).sum());
        let (mut batches, cover) = (Vec::new(), &self.cover);
        let read =
            self.files.len() + sealed.keys().filter(|it| cover.places[**it].is_some()).count();
        let mut sealed = sealed.into_iter().peekable();
        while let Some((number, mut rows)) = sealed.next() {
            let Some(place) = cover.places[number] else {
                let (file, run) = &self.files[&number];
                batches.push(file.rows(&rows, run.as_deref(), &mut bytes_left).await?);
                if file.wants_run.load(Ordering::Relaxed) && run.is_none() {
                    // Without space for it, the pages still serve.
                    drop(file.build_run(&self.probe.index, Urgency::Background));
                }
                continue;
            };
            let file = self.lookup.open(&self.parts.files[number], &self.probe.index).await?;
            let merged = &cover.runs[place].merged;
            if merged.narrow() != file.layout.narrow {
                self.lookup.caches.runs.replace(std::slice::from_ref(&merged.name));
                return Err(Miss::NeedsScan);
            }
            if file.wants_only_narrow() {
                while let Some((_, more)) = sealed.next_if(|it| cover.places[it.0] == Some(place)) {
                    rows.extend(more);
                }
            }
            batches.push(file.rows(&rows, Some(&merged.run), &mut bytes_left).await?);
        }
        self.lookup.stats.note_files(read, self.parts.files.len() - read);
        batches.extend(unsealed);
        Ok(batches)
    }
}
