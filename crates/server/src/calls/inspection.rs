//! The calls of the `Admin` service that read the node's own state.

use alluvium_engine::health::MemberStatus;
use alluvium_engine::{FileSummary, JobReport, LogFilter, QueryReport, Relation, TableFilter};
use alluvium_proto::v1;
use alluvium_proto::v1::table_summary::Kind;
use alluvium_types::{LogIndex, Role};
use tonic::Status;

use super::Calls;
use super::indexes::index_stats;
use super::views::view_to;
use crate::convert::role_to;
use crate::formats::type_name;
use crate::limits::{FILES_PAGE, LOG_PAGE_MAX, PAGE_DEFAULT, QUERIES_LISTED_MAX, TABLES_PAGE_MAX};
use crate::{health, replies};

impl Calls {
    /// Returns one message of `WatchStatus`, without its samples.
    pub async fn live_status(&self) -> Result<v1::LiveStatus, Status> {
        let (who, members) = (self.node.who(), self.node.member_statuses());
        let mut status = self.status().await?;
        status.members =
            replies::members(&members.iter().map(|it| it.member.clone()).collect::<Vec<_>>());
        let role = Role::ALL.into_iter().filter(|role| who.rights.everywhere(*role)).max();
        // These fail only for lack of the privilege.
        let jobs = self.node.jobs().unwrap_or_default();
        let queries = self.node.running_queries().unwrap_or_default();
        Ok(v1::LiveStatus {
            status: Some(status),
            has_quorum: self.node.has_leader(),
            reports: members.into_iter().filter_map(member_report).collect(),
            user: who.user.as_ref().map(ToString::to_string),
            role: role_to(role).into(),
            jobs: jobs.into_iter().map(job).collect(),
            query_count: queries.len() as u64,
            queries: queries.into_iter().take(QUERIES_LISTED_MAX).map(query).collect(),
            samples: Vec::new(),
            incidents: self.node.incidents().into_iter().map(replies::incident).collect(),
        })
    }

    pub(crate) async fn list_tables(
        &self,
        request: v1::ListTablesRequest,
    ) -> Result<v1::ListTablesResponse, Status> {
        let v1::ListTablesRequest { filter, offset, limit, as_of, views_only, schema } = request;
        let filter =
            TableFilter { name_part: filter, schema, views_only, as_of: as_of.map(LogIndex) };
        let page =
            self.node.table_page(filter, saturated(offset), page_len(limit, TABLES_PAGE_MAX));
        let page = page.await.map_err(|error| self.failed(&error))?;
        let tables = page.relations.into_iter().map(|relation| self.summary(relation));
        let tables = tables.collect::<Result<_, _>>()?;
        let schemas = page
            .schemas
            .into_iter()
            .map(|(name, tables)| v1::SchemaSummary { name, tables })
            .collect();
        Ok(v1::ListTablesResponse {
            tables,
            schemas,
            total: page.total as u64,
            index: page.index.0,
        })
    }

    fn summary(&self, relation: Relation) -> Result<v1::TableSummary, Status> {
        let (name, kind) = match relation {
            Relation::Table(it) => (it.name.to_string(), Some(Kind::Table(self.described(&it)?))),
            Relation::View(it) => (it.name.to_string(), Some(Kind::View(view_to(it)))),
            Relation::Expired(name) => (name, None),
        };
        Ok(v1::TableSummary { name, kind })
    }

    pub(crate) async fn describe_table(
        &self,
        request: v1::DescribeTableRequest,
    ) -> Result<v1::DescribeTableResponse, Status> {
        let details = self.node.table_details(&request.name, request.as_of.map(LogIndex)).await;
        let details = details.map_err(|error| self.failed(&error))?;
        let column_types = match &details.relation {
            Relation::Table(table) => {
                table.schema.fields().iter().map(|field| type_name(field.data_type())).collect()
            }
            Relation::View(_) | Relation::Expired(_) => Vec::new(),
        };
        let files = details.files.iter().skip(saturated(request.file_offset)).take(FILES_PAGE);
        Ok(v1::DescribeTableResponse {
            summary: Some(self.summary(details.relation)?),
            index: details.index.0,
            column_types,
            policy: details.policy.map(|policy| v1::TablePolicy {
                seal_after_ms: policy.seal_after_ms,
                auto_compact: policy.auto_compact,
                retention_ms: policy.retention_ms,
            }),
            indexes: details.indexes.into_iter().map(index_stats).collect(),
            files: files.map(data_file).collect(),
            writable: details.is_writable,
        })
    }

    /// Lists one page of the log entries that match a filter, newest first.
    pub async fn list_log(
        &self,
        request: v1::ListLogRequest,
    ) -> Result<v1::ListLogResponse, Status> {
        let v1::ListLogRequest { before, after, limit, table, actor, kind, hide_checkpoints } =
            request;
        let range = LogIndex(after.saturating_add(1))..before.map_or(LogIndex::MAX, LogIndex);
        let filter = LogFilter { table, actor, kind, hide_checkpoints };
        let page = self.node.search_log(range, filter, page_len(limit, LOG_PAGE_MAX)).await;
        let page = page.map_err(|error| self.failed(&error))?;
        let named = |(record, table)| v1::LogRecord { table, ..replies::log_record(record) };
        Ok(v1::ListLogResponse {
            records: page.records.into_iter().map(named).collect(),
            next_before: page.next_before.map(|index| index.0),
            first: page.first.0,
            committed: page.committed.0,
        })
    }

    /// Returns the node's metrics and settings.
    pub async fn diagnostics(&self) -> Result<v1::Diagnostics, Status> {
        let settings = self.node.settings().map_err(|error| self.failed(&error))?;
        let setting = |(name, value): (&str, _)| v1::NodeSetting { name: name.to_owned(), value };
        Ok(v1::Diagnostics {
            metrics: health::metrics(&self.node).await.map_err(|error| self.failed(&error))?,
            settings: settings.into_iter().map(setting).collect(),
        })
    }
}

fn saturated(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

fn page_len(requested: u32, limit: usize) -> usize {
    if requested == 0 { PAGE_DEFAULT } else { saturated(requested.into()).min(limit) }
}

fn member_report(status: MemberStatus) -> Option<v1::MemberReport> {
    let state = status.state?;
    let (digest_index, digest) = state.checkpoint.map(|(index, digest)| (index.0, digest)).unzip();
    Some(v1::MemberReport {
        node: status.member.node,
        quarantined: state.is_quarantined,
        resources: state.resources.map(|it| v1::Resources {
            disk_free_bytes: it.disk_free_bytes,
            disk_bytes: it.disk_bytes,
            memory_bytes: it.memory_bytes,
            memory_limit_bytes: it.memory_limit_bytes,
            cpu_percent: it.cpu_percent,
            cpus: it.cpus,
        }),
        format: state.format.into(),
        digest_index,
        digest,
    })
}

fn job((report, pausable): (JobReport, bool)) -> v1::Job {
    v1::Job {
        name: report.name.to_owned(),
        state: report.state().to_owned(),
        pausable,
        progress: report.progress,
        runs: report.runs,
        failures: report.failures,
        last_success_ms: report.last_success_ms,
        last_error: report.last_error,
    }
}

fn query(report: QueryReport) -> v1::RunningQuery {
    v1::RunningQuery {
        id: report.id,
        user: report.user.map(|user| user.to_string()),
        waiting: report.is_waiting,
        elapsed_ms: u64::try_from(report.elapsed.as_millis()).unwrap_or(u64::MAX),
        rows: report.rows,
        files_read: report.files_read,
        stages: report.stages,
        nodes: report.nodes,
        sql: report.sql,
    }
}

fn data_file(file: &FileSummary) -> v1::DataFile {
    v1::DataFile {
        id: file.file.0,
        generation: file.generation,
        rows: file.rows,
        bytes: file.bytes,
        first_index: file.indexes.0.0,
        last_index: file.indexes.1.0,
    }
}
