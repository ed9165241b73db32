//! `TableProvider::scan` without `#[async_trait]`.
//!
//! Under the lifetime bounds of that macro, rustc does not cache its proof that DataFusion's
//! expressions and plans are `Send`, and spends seconds on it for each method.

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::physical_plan::ExecutionPlan;
use futures::future::BoxFuture;

/// Implements `TableProvider::scan` with the type's `async fn plan_scan`, which has the same
/// parameters.
#[macro_export]
macro_rules! delegate_scan {
    ($table:ty) => {
        fn scan<'table, 'state, 'projection, 'filters, 'future>(
            &'table self,
            state: &'state dyn datafusion::catalog::Session,
            projection: Option<&'projection Vec<usize>>,
            filters: &'filters [datafusion::logical_expr::Expr],
            limit: Option<usize>,
        ) -> $crate::table::provider::ScanFuture<'future>
        where
            'table: 'future,
            'state: 'future,
            'projection: 'future,
            'filters: 'future,
        {
            fn boxed<'a>(
                table: &'a $table,
                state: &'a dyn datafusion::catalog::Session,
                projection: Option<&'a Vec<usize>>,
                filters: &'a [datafusion::logical_expr::Expr],
                limit: Option<usize>,
            ) -> $crate::table::provider::ScanFuture<'a> {
                Box::pin(table.plan_scan(state, projection, filters, limit))
            }
            boxed(self, state, projection, filters, limit)
        }
    };
}

pub type ScanFuture<'a> = BoxFuture<'a, Result<Arc<dyn ExecutionPlan>>>;
