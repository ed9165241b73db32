//! Vector search, fetch by id and index builds, against pylance and pgvector.
//!
//! All sides are Python scripts that share their steps (`peers/search.py`), so they have the same
//! timing loop and the same recall check.

use anyhow::Result;

use super::{READS, SYNCED};
use crate::contest::{Case, Contender, Harness, Run};
use crate::plan::{MIB, Plan};
use crate::report::Section;
use crate::results::{Better, Contested, Outcome};
use crate::sample::Params;
use crate::subprocess::beside;

const ALLUVIUM: &str = "search_alluvium.py";
const PYLANCE: &str = "search_lance.py";
const PGVECTOR: &str = "search_pgvector.py";

const K: u64 = 10;
const RECALL: f64 = 0.95;
const M: u64 = 16;
const EF_CONSTRUCTION: u64 = 64;
/// Candidates that are re-ranked for each row of the result.
const REFINE: u64 = 2;

/// The ratio of a figure that is at most 1.1 times the other.
const WITHIN_A_TENTH: f64 = 0.91;
/// The ratio of a figure that is at most 1.2 times the other.
const WITHIN_A_FIFTH: f64 = 0.83;
/// The ratio of a figure that is at most 1.5 times the other.
const WITHIN_A_HALF: f64 = 0.67;

/// Returns the parameters of a step on the table in a state: `loaded`, `clean` or `changed`.
type Step<'a> = &'a dyn Fn(&str, &str) -> Params;

pub(super) fn run(harness: &Harness) -> Result<Section> {
    let plan = &harness.plan;
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let (directory, binary) = (harness.scratch.fresh()?, beside("alluvium")?);
    let step = |work: &str, state: &str| {
        Params::new(work)
            .with("state", state)
            .path("dir", &directory)
            .path("binary", &binary)
            .with("rows", plan.search_rows)
            .with("dimensions", plan.search_dimensions)
            .with("queries", plan.search_queries)
            .with("threads", threads)
            .with("k", K)
            .with("recall", RECALL)
            .with("m", M)
            .with("ef_construction", EF_CONSTRUCTION)
            .with("refine", REFINE)
    };
    let missing = if binary.exists() {
        harness.prepare(Run::Python("search_data.py", step("generate", "loaded")))?
    } else {
        Some("alluvium".to_owned())
    };
    let cases = match missing {
        Some(missing) => vec![build(&step).unmeasured(Outcome::Absent(missing))],
        None => measure(harness, &step)?,
    };
    Ok(Section {
        title: "search: vector search against pylance and pgvector",
        note: note(plan, threads),
        figure: "ms, s or MiB",
        extras: &[
            ("p99", "p99 ms"),
            ("recall", "recall@10, %"),
            ("ef_search", "ef_search"),
            ("segments", "segments"),
        ],
        details: &[],
        cases,
    })
}

fn measure(harness: &Harness, step: Step<'_>) -> Result<Vec<Contested>> {
    let prepare = |work, state| {
        [ALLUVIUM, PYLANCE, PGVECTOR]
            .into_iter()
            .try_for_each(|side| harness.prepare(Run::Python(side, step(work, state))).map(drop))
    };
    prepare("fill", "loaded")?;
    let built = harness.contest(build(step));
    if built.contenders.iter().take(2).any(|row| row.samples().is_none()) {
        return Ok(vec![built]);
    }
    prepare("change", "changed")?;
    prepare("calibrate", "clean")?;
    prepare("calibrate", "changed")?;
    let clean = harness.contest(case(
        "search: p50 ms",
        ([READS; 2], WITHIN_A_TENTH),
        &step("search", "clean"),
    ));
    let search = |name, side, state| Contender::python(name, READS, side, step("search", state));
    let changed = harness.contest(Case {
        name: "search, 1% unsealed and 10% deleted: p50 ms".to_owned(),
        better: Better::Lower,
        contenders: vec![
            search("Alluvium", ALLUVIUM, "changed"),
            search("Alluvium, clean", ALLUVIUM, "clean").goal(WITHIN_A_HALF),
            search("pylance", PYLANCE, "changed"),
            search("pgvector", PGVECTOR, "changed"),
        ],
    });
    let fetched = harness.contest(case(
        "fetch by id: p50 ms",
        ([READS; 2], WITHIN_A_TENTH),
        &step("fetch", "clean"),
    ));
    let building = memory("peak memory of the build: MiB", &built);
    let serving = memory("peak memory of serving: MiB", &clean);
    Ok(vec![clean, changed, fetched, built, building, serving])
}

fn build(step: Step<'_>) -> Case {
    case(
        "index build: s",
        ([SYNCED, "**no: never syncs**"], WITHIN_A_FIFTH),
        &step("build", "clean"),
    )
}

/// Returns a case of all sides, with the durability of the servers and of pylance.
fn case(name: &str, ([ours, theirs], goal): ([&'static str; 2], f64), params: &Params) -> Case {
    Case {
        name: name.to_owned(),
        better: Better::Lower,
        contenders: vec![
            Contender::python("Alluvium", ours, ALLUVIUM, params.clone()),
            Contender::python("pylance", theirs, PYLANCE, params.clone()).goal(goal),
            Contender::python("pgvector", ours, PGVECTOR, params.clone()),
        ],
    }
}

/// Returns a case that compares the peak memory of the runs of another.
fn memory(name: &str, timed: &Contested) -> Contested {
    let mut memory = timed.clone();
    name.clone_into(&mut memory.name);
    for contender in &mut memory.contenders {
        contender.goal = contender.goal.and(Some(WITHIN_A_HALF));
        let Outcome::Ran(samples) = &mut contender.outcome else { continue };
        for sample in samples {
            sample.value = sample.rss_bytes as f64 / MIB as f64;
            sample.extra.clear();
        }
    }
    memory
}

fn note(plan: &Plan, threads: usize) -> String {
    let Plan { search_rows, search_dimensions, search_queries, .. } = plan;
    format!(
        "{search_rows} seeded unit vectors of {search_dimensions} dimensions: 100 overlapping \
         Gaussian clusters in 48 dimensions, projected up, with noise. The {search_queries} \
         queries come from the same distribution and are not in the table. A goal of \
         {WITHIN_A_TENTH}x allows 1.1 times the other figure, {WITHIN_A_FIFTH}x allows 1.2 times, \
         and {WITHIN_A_HALF}x allows 1.5 times.\n\n\
         - **Index.** Alluvium and pylance build IVF_HNSW_SQ with L2 distance, one partition, \
         m = {M} and ef_construction = {EF_CONSTRUCTION}, and re-rank {candidates} candidates \
         with exact distances. Both run with `LANCE_CPU_THREADS={threads}`. pgvector builds its \
         hnsw with the same settings and as many processes. It does not quantize, and its table \
         and index are loaded into the shared buffers first.\n\
         - **Round trips.** Alluvium is `alluvium serve`, without its result cache and with the \
         scrub paused. Each of its searches and fetches is a prepared statement from psycopg, and \
         includes a round trip over loopback, as with pgvector. pylance runs in the measuring \
         process, with no round trip.\n\
         - **Search.** One client requests the ids and distances of the {K} nearest rows, after a \
         warm-up with other queries. Each side uses the smallest ef_search, from {candidates} up, \
         that reaches a recall of {RECALL} against exact results from numpy.\n\
         - **Unsealed and deleted.** After the build, 10% of the rows are deleted and 1% more are \
         appended, with automatic seals and compactions off. pylance gets the same changes and \
         does not update its index; pgvector does, and is not vacuumed.\n\
         - **Fetch.** One row with its vector, by ids that are in random order: a key lookup \
         in Alluvium, and a btree in the others.\n\
         - **Build.** The Lance files exist beforehand. Alluvium's time runs from `CREATE INDEX` \
         until `system.indexes`, polled every 100 ms, shows all rows as indexed.\n\
         - **Memory.** The peak resident size of a new process that only builds, or only serves \
         the clean search: Alluvium's server without the client, pylance with its Python \
         interpreter, and PostgreSQL's backend with the shared buffers.",
        candidates = K * REFINE,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::Sample;

    #[test]
    fn the_memory_case_compares_peaks_and_has_its_own_goal() {
        let ran = |value, mebibytes: u64| {
            Outcome::Ran(vec![Sample { rss_bytes: mebibytes * MIB, ..Sample::of(value) }])
        };
        let case = case("time", ([READS; 2], WITHIN_A_TENTH), &Params::new("search"));
        let mut timed = case.unmeasured(ran(1.0, 400));
        timed.contenders[1].outcome = ran(3.0, 200);
        let weighed = memory("memory", &timed);
        assert_eq!((timed.ratio(1), weighed.ratio(1)), (Some(3.0), Some(0.5)));
        let goals: Vec<_> = weighed.contenders.iter().map(|one| one.goal).collect();
        assert_eq!(goals, [None, Some(WITHIN_A_HALF), None]);
    }
}
