//! The build of one segment. A vector segment gets the fastest form, and the least search effort,
//! with which it reaches the recall floor of its index (ADR 0081).

use std::sync::Arc;

use alluvium_materialize::Error;
use alluvium_materialize::lance::backend::LanceTable;
use alluvium_materialize::lance::index::{
    IndexFiles, IndexedVersion, NewSegment, Segment, VectorForm,
};
use alluvium_stdx::Clock;
use alluvium_types::{IndexOptions, Recall, SearchParams};

use crate::indexes::plan::StoredIndex;
use crate::indexes::recall::Queries;

/// A segment with fewer vectors is exact: quantizers need more to train on.
pub(super) const APPROXIMATE_VECTORS_MIN: u64 = 512;
/// The factors for the search parameters that are tried on each form.
const EFFORTS: [u32; 4] = [1, 2, 4, 8];
/// A badly connected part of a graph costs a few queries many neighbors each, and a smaller sample
/// often has too few of those queries.
const QUERIES: u32 = 256;

pub(super) struct SegmentBuilder {
    pub(super) handle: Arc<dyn LanceTable>,
    pub(super) index: StoredIndex,
    pub(super) new: NewSegment,
    /// They serve until the new segment does.
    pub(super) replaced: Vec<Segment>,
    pub(super) clock: Arc<dyn Clock>,
}

impl SegmentBuilder {
    /// Returns `false` if the file has no value to index.
    pub(super) async fn run(self) -> Result<bool, Error> {
        if let Some(queries) = self.queries().await? {
            for form in [VectorForm::Quantized, VectorForm::Unquantized] {
                if self.try_form(form, &queries).await? {
                    return Ok(true);
                }
            }
        }
        Ok(self.files().build(&self.new, &self.replaced, self.clock.wall_ms()).await?)
    }

    fn files(&self) -> &dyn IndexFiles {
        self.handle.indexes().expect("a table with an indexed version has index files")
    }

    /// Returns the queries to measure with, if the file has enough vectors to be approximated.
    async fn queries(&self) -> Result<Option<Queries>, Error> {
        let Some(version) = self.files().newest() else { return Ok(None) };
        let stored = version.version().files.get(&self.new.file);
        if stored.is_none_or(|it| it.twin.rows < APPROXIMATE_VECTORS_MIN) {
            return Ok(None);
        }
        let queries = Queries::draw(version.as_ref(), &self.index, self.new.file, QUERIES).await?;
        Ok(queries.filter(|it| APPROXIMATE_VECTORS_MIN <= it.vectors))
    }

    /// Builds and measures a segment. Returns `false` if it was not accurate enough.
    async fn try_form(&self, form: VectorForm, queries: &Queries) -> Result<bool, Error> {
        let (files, new) = (self.files(), NewSegment { form, ..self.new.clone() });
        if !files.build(&new, &[], self.clock.wall_ms()).await? {
            return Ok(false);
        }
        let is_built =
            |it: &Segment| it.label == new.label && it.file == new.file && it.effort.is_none();
        let found =
            files.newest().and_then(|it| Some((it.segments().into_iter().find(is_built)?, it)));
        // Otherwise its twin has left the table.
        let Some((mut segment, version)) = found else { return Ok(true) };
        segment.effort = self.least_effort(version.as_ref(), &segment, queries).await?;
        let (is_accurate, now_ms) = (segment.effort.is_some(), self.clock.wall_ms());
        match is_accurate {
            true => files.accept(&segment, &self.replaced, now_ms).await?,
            false => files.remove(&[segment], now_ms).await?,
        }
        Ok(is_accurate)
    }

    async fn least_effort(
        &self,
        version: &dyn IndexedVersion,
        segment: &Segment,
        queries: &Queries,
    ) -> Result<Option<u32>, Error> {
        // Parameters below the defaults trade recall for speed, which the effort must not undo.
        let defaults = IndexOptions::of(self.new.method.clone()).params.search;
        let own = self.index.record.options.params.search;
        let params = SearchParams {
            ef_search: own.ef_search.max(defaults.ef_search),
            probes: own.probes.max(defaults.probes),
            refine: own.refine.max(defaults.refine),
        };
        // A margin: the sample is small, and stored vectors are easier queries than new ones.
        let floor = self.index.record.options.autotune.recall_floor;
        let needed = Recall(floor.0.midpoint(Recall::FULL.0));
        for effort in EFFORTS.map(Some) {
            let segment = Segment { effort, ..segment.clone() };
            if queries.reaches(version, &segment, params, needed).await? {
                return Ok(effort);
            }
        }
        Ok(None)
    }
}
