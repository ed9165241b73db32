//! Creating, listing and dropping views.
//!
//! The key of a view's hashes is generated once for each definition, and leaves the node only in
//! the log.

use alluvium_state_machine::catalog;
use alluvium_types::{
    Command, DatasetName, DropView, LogIndex, PutView, Rejection, Role, ViewDefinition,
};

use crate::api::{Caller, Written};
use crate::authentication::secrets::random_bytes;
use crate::error::Error;
use crate::log::replay::Operation;
use crate::tables::ddl::Tables;

/// A view, as far as the caller may see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ViewInfo {
    /// Its name.
    pub name: DatasetName,
    /// The names of its columns.
    pub columns: Vec<String>,
    /// Its definition, only for a reader of all tables, because it reveals what the view hides.
    /// A view that does more than select columns and rows has its query in `system.views`.
    pub definition: Option<ViewDefinition>,
    /// The index of the entry that defined it.
    pub changed_at: LogIndex,
}

impl Tables {
    pub(crate) async fn put_view(
        &self,
        caller: &Caller,
        name: &str,
        definition: ViewDefinition,
        replaces: bool,
    ) -> Result<Written, Error> {
        let name: DatasetName = name.parse()?;
        let put =
            Command::PutView(PutView { name, definition, hash_key: random_bytes(), replaces });
        let index = self.proposer.propose(caller, put, &[]).await?.index;
        Ok(Written { index, count: 1 })
    }

    pub(crate) async fn rotate_view_key(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<Written, Error> {
        if let Some(first) = self.proposer.replay(caller, Operation::PutView).await? {
            return Ok(first);
        }
        let named: DatasetName = name.parse()?;
        self.proposer.linearizable().await?;
        let found = catalog::view_named(self.cx.view(), &named)?;
        let found = found.ok_or(Error::Rejected(Rejection::ViewNotFound { name: named }))?;
        let mut caller = caller.clone();
        caller.expected_index.get_or_insert(found.changed_at);
        self.put_view(&caller, name, found.definition, true).await
    }

    pub(crate) async fn drop_view(&self, caller: &Caller, name: &str) -> Result<Written, Error> {
        let command = Command::DropView(DropView { name: name.parse()? });
        let index = self.proposer.propose(caller, command, &[]).await?.index;
        Ok(Written { index, count: 1 })
    }

    pub(crate) async fn views(&self) -> Result<(LogIndex, Vec<ViewInfo>), Error> {
        let index = self.proposer.linearizable().await?;
        Ok((index, self.local_views()?))
    }

    /// Returns the views that the client may read, as this node has applied them.
    pub(super) fn local_views(&self) -> Result<Vec<ViewInfo>, Error> {
        let rights = &self.proposer.who.rights;
        let may_read = |(name, _): &(DatasetName, _)| rights.on_view(name, Role::Reader);
        let views = catalog::views(self.cx.view())?.into_iter().filter(may_read);
        let views = views.map(|(name, record)| ViewInfo {
            name,
            columns: record.definition.columns.iter().map(|column| column.name.clone()).collect(),
            changed_at: record.changed_at,
            definition: rights.everywhere(Role::Reader).then_some(record.definition),
        });
        let mut others = catalog::query_views(self.cx.view())?;
        others.retain(|(name, _)| rights.on_view(name, Role::Reader));
        let others = others.into_iter().map(|(name, record)| ViewInfo {
            name,
            columns: record.view.columns.into_iter().map(|column| column.name).collect(),
            changed_at: record.changed_at,
            definition: None,
        });
        let mut all: Vec<ViewInfo> = views.chain(others).collect();
        all.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(all)
    }
}
