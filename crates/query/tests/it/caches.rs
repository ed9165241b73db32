//! Eviction and limits of the LRU cache and the result cache.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::error::Result as PlanResult;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt as _, stream};

use alluvium_query::internals::{
    Cache, RESULT_BYTES_MAX, RESULT_BYTES_MIN, RESULTS_MAX, ResultCache, ResultLookup,
};
use alluvium_query::{CacheReads, QueryStats};

#[test]
fn the_least_recently_used_goes_first_and_a_giant_is_not_kept() {
    let mut cache = Cache::new(10);
    cache.put("a", Arc::new(1), 4);
    cache.put("b", Arc::new(2), 4);
    assert_eq!(cache.get(&"a").as_deref(), Some(&1));
    cache.put("c", Arc::new(3), 4);
    cache.put("giant", Arc::new(4), 11);
    let kept = ["a", "b", "c", "giant"].map(|key| cache.get(&key).is_some());
    assert_eq!(kept, [true, false, true, false]);
    let all = cache.all();
    let (key, value) = &all[0];
    cache.put("a", Arc::new(5), 4);
    cache.forget(key, value);
    assert_eq!(cache.get(&"a").as_deref(), Some(&5), "it is not the one that was meant");
    let (key, value) = &all[1];
    cache.forget(key, value);
    assert_eq!((cache.used_bytes(), cache.all().len()), (4, 1));
}

#[test]
fn a_value_is_evicted_once_it_has_been_unused_for_the_given_passes() {
    let mut cache = Cache::new(10);
    cache.put("used", Arc::new(1), 1);
    cache.put("unused", Arc::new(2), 2);
    let mut pass = || {
        assert!(cache.get(&"used").is_some());
        cache.evict_unused(2);
        cache.used_bytes()
    };
    assert_eq!([pass(), pass(), pass(), pass()], [3, 3, 1, 1]);
}

#[test]
fn there_are_never_more_values_than_may_be_however_small_they_are() {
    let mut cache = Cache::new(10).of_at_most(2);
    for (key, value) in [("a", 1), ("b", 2), ("c", 3)] {
        cache.put(key, Arc::new(value), 0);
    }
    assert_eq!(["a", "b", "c"].map(|key| cache.get(&key).is_some()), [false, true, true]);
}

/// Reads an answer without rows to its end.
async fn ask(results: &Arc<ResultCache>, text: String) {
    let lookup = ResultLookup::without_tables(text);
    let rows = stream::empty::<PlanResult<RecordBatch>>();
    let rows = Box::pin(RecordBatchStreamAdapter::new(Arc::new(Schema::empty()), rows));
    let read = results.keep(lookup, rows, &QueryStats::default());
    assert_eq!(read.count().await, 0);
}

#[tokio::test]
async fn answers_without_rows_are_neither_free_nor_without_number() {
    const FEW: usize = 10;
    for (limit_bytes, most) in [(FEW * RESULT_BYTES_MIN, FEW), (1 << 30, RESULTS_MAX)] {
        let results = Arc::new(ResultCache::new(limit_bytes, &CacheReads::default()));
        for number in 0..most + FEW {
            ask(&results, format!("SELECT {number}")).await;
        }
        let kept = results.held_results();
        assert!(most - 1 <= kept && kept <= most, "{kept} answers, of {most}");
    }
}

#[tokio::test]
async fn a_question_that_is_longer_than_an_answer_may_be_is_not_kept() {
    let results = Arc::new(ResultCache::new(1 << 30, &CacheReads::default()));
    ask(&results, "x".repeat(RESULT_BYTES_MAX)).await;
    assert_eq!(results.held_bytes(), 0);
    ask(&results, "x".repeat(RESULT_BYTES_MAX / 2)).await;
    assert!(RESULT_BYTES_MAX / 2 < results.held_bytes());
}
