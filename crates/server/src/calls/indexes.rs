//! Calls on indexes: create, drop, optimize and statistics.
//!
//! Indexes are created and dropped through SQL, so that every protocol has the same checks.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_engine::{Fragment, IndexInfo, Statement, compose};
use alluvium_proto::v1;
use alluvium_types::{ErrorKind, Metric};
use arrow::array::AsArray as _;
use arrow::datatypes::Int64Type;
use futures::TryStreamExt as _;
use tonic::Status;

use super::{Calls, invalid};
use crate::failures::status;
use crate::session_errors::WriteError;
use crate::{convert, returned};

const METHODS: [&str; 4] = ["hnsw", "ivfpq", "btree", "fts"];

impl Calls {
    /// Creates an index, which is then built in the background.
    pub async fn create_index(
        &self,
        request: v1::CreateIndexRequest,
    ) -> Result<v1::WriteResponse, Status> {
        self.execute_ddl(create_statement(&request)?, request.caller).await
    }

    /// Drops an index of the named table.
    pub async fn drop_index(
        &self,
        request: v1::DropIndexRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let v1::DropIndexRequest { caller, name, index_name } = request;
        // A retry no longer finds the index.
        let first = self.node.answer_to(&convert::caller_from(caller.clone())).await;
        let is_retry = matches!(first, Ok(Some(_)));
        let refusal: WriteError = match self.node.indexes(&name).await {
            Ok((_, indexes))
                if is_retry || indexes.iter().any(|index| index.name == index_name) =>
            {
                let parts = [Fragment::name(&index_name), Fragment::name(&name)];
                return self
                    .execute_ddl(compose("DROP INDEX {} ON {}", parts).into(), caller)
                    .await;
            }
            Ok(_) => {
                let message = format!("table {name:?} has no index {index_name:?}");
                status(ErrorKind::NotFound, message, None).into()
            }
            Err(error) => error.into(),
        };
        Err(refusal.into_status(&self.node, &convert::caller_from(caller)).await)
    }

    /// Requests a trial of an index for each combination of some values, or else any one trial.
    pub(crate) async fn enqueue_trials(
        &self,
        caller: Option<v1::Caller>,
        index: &str,
        grid: &BTreeMap<String, Vec<u32>>,
    ) -> Result<v1::WriteResponse, Status> {
        let axes = Fragment::list(grid.iter().map(|(option, values)| {
            let values = Fragment::list(values.iter().copied().map(Fragment::number));
            compose("{} = ({})", [Fragment::name(option), values])
        }));
        let axes = if grid.is_empty() { axes } else { compose(" ({})", [axes]) };
        let sql = compose("ALTER INDEX {} TUNE{}", [Fragment::name(index), axes]);
        self.execute_ddl(sql.into(), caller).await
    }

    async fn execute_ddl(
        &self,
        sql: Statement,
        caller: Option<v1::Caller>,
    ) -> Result<v1::WriteResponse, Status> {
        let caller = convert::caller_from(caller);
        let done = Box::pin(self.node.execute_prepared(&caller, &sql, returned::check)).await;
        let done = self.done(&caller, done).await?;
        Ok(v1::WriteResponse { index: done.index.0, count: done.count })
    }

    /// Compacts a table, then indexes the rows that its indexes do not cover.
    pub async fn optimize(
        &self,
        request: v1::DatasetRequest,
    ) -> Result<v1::OptimizeResponse, Status> {
        let caller = convert::caller_from(request.caller);
        let report = Box::pin(self.node.optimize(&caller, &request.name)).await;
        let report = self.done(&caller, report).await?;
        Ok(v1::OptimizeResponse {
            index: report.index.0,
            files_in: report.files_in,
            files_out: report.files_out,
            rows_hidden: report.rows_hidden,
            segments_built: report.segments_built,
        })
    }

    /// Reports a table's live rows, Lance table and indexes.
    pub async fn get_stats(
        &self,
        request: v1::GetStatsRequest,
    ) -> Result<v1::GetStatsResponse, Status> {
        let name = request.name;
        let table = self.get_dataset(v1::GetDatasetRequest { name, as_of: None }).await?;
        let indexes = Box::pin(self.node.indexes(&table.name)).await;
        let (_, indexes) = indexes.map_err(|error| self.failed(&error))?;
        let sql = compose("SELECT count(*) FROM public.{}", [Fragment::name(&table.name)]);
        // The description was a linearizable read, so the local state is recent enough.
        let local = v1::ReadOptions { local: true, ..v1::ReadOptions::default() };
        let options = self.read_options(Some(local), Duration::MAX)?;
        let count = Box::pin(self.node.query(&sql.into(), options)).await;
        let mut count = count.map_err(|error| self.failed(&error))?;
        let mut rows = 0;
        while let Some(batch) = count.try_next().await.map_err(|error| self.failed(&error))? {
            let counts = batch.column(0).as_primitive::<Int64Type>();
            rows += counts.values().iter().map(|count| count.unsigned_abs()).sum::<u64>();
        }
        Ok(v1::GetStatsResponse {
            index: count.index().0,
            rows,
            lance: table.lance,
            lance_location: table.lance_location,
            lance_index: table.lance_index,
            indexes: indexes.into_iter().map(index_stats).collect(),
        })
    }
}

pub(super) fn index_stats(index: IndexInfo) -> v1::IndexStats {
    v1::IndexStats {
        name: index.name,
        method: index.method.to_owned(),
        columns: index.columns,
        metric: index.metric.map(str::to_owned),
        options: index.options,
        rows: index.rows,
        rows_indexed: index.rows_indexed,
        coverage: index.coverage,
        segments: index.segments,
        bytes: index.bytes,
        recall: index.recall,
        autotune: index.autotune,
        definition: index.definition,
    }
}

fn create_statement(request: &v1::CreateIndexRequest) -> Result<Statement, Status> {
    let v1::CreateIndexRequest { name, column, method, metric, index_name, options, .. } = request;
    let Some(method) = METHODS.into_iter().find(|it| it == method) else {
        let known = METHODS.join(", ");
        return Err(invalid(&format!("unknown index method {method:?}: expected one of {known}")));
    };
    let metric = metric.as_deref().map(metric_from).transpose()?;
    let class = metric.map(|metric| compose(metric.operator_class(), []));
    let option = |option: &v1::IndexOption| {
        compose("{} = {}", [Fragment::name(&option.name), Fragment::string(&option.value)])
    };
    let with = compose(" WITH ({})", [Fragment::list(options.iter().map(option))]);
    let parts = [
        index_name.as_ref().map(|it| compose("{} ", [Fragment::name(it)])).unwrap_or_default(),
        Fragment::name(name),
        compose(method, []),
        Fragment::join(" ", [Fragment::name(column)].into_iter().chain(class)),
        if options.is_empty() { Fragment::default() } else { with },
    ];
    Ok(compose("CREATE INDEX {}ON {} USING {} ({}){}", parts).into())
}

pub(super) fn metric_from(name: &str) -> Result<Metric, Status> {
    Metric::ALL.into_iter().find(|metric| metric.name() == name).ok_or_else(|| {
        let known = Metric::ALL.map(Metric::name).join(", ");
        invalid(&format!("unknown metric {name:?}: expected one of {known}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_values_cannot_end_their_quotes() {
        let request = v1::CreateIndexRequest {
            caller: None,
            name: "My \"docs\"".to_owned(),
            column: "e\") --".to_owned(),
            method: "hnsw".to_owned(),
            metric: Some("cosine".to_owned()),
            index_name: Some("i".to_owned()),
            options: vec![v1::IndexOption { name: "m".to_owned(), value: "1') --".to_owned() }],
        };
        let expected = "CREATE INDEX \"i\" ON \"My \"\"docs\"\"\" USING hnsw \
                        (\"e\"\") --\" vector_cosine_ops) WITH (\"m\" = '1'') --')";
        assert_eq!(create_statement(&request).ok(), Some(expected.into()));
        let request = v1::CreateIndexRequest { method: "hnsw (e) --".to_owned(), ..request };
        let code = create_statement(&request).map_err(|status| status.code());
        assert_eq!(code, Err(tonic::Code::InvalidArgument));
    }
}
