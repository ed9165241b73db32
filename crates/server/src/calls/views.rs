//! Calls on views. An unknown redaction is an error, so a column is never exposed by accident.

use alluvium_engine::{Error, NewView, ViewInfo};
use alluvium_proto::v1;
use alluvium_proto::v1::RedactionKind;
use alluvium_types::{DatasetName, Redaction, ViewColumn};
use tonic::Status;

use super::{Calls, invalid};
use crate::convert;

impl Calls {
    pub(crate) async fn put_view(
        &self,
        request: v1::PutViewRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let v1::PutViewRequest { caller, name, definition, replaces } = request;
        let v1::ViewDefinition { base, columns, filter } =
            definition.ok_or_else(|| invalid("the view definition is required"))?;
        let columns = columns.into_iter().map(column_from).collect::<Result<_, _>>()?;
        let caller = convert::caller_from(caller);
        let put = async {
            let (name, base): (DatasetName, DatasetName) = (name.parse()?, base.parse()?);
            self.node.define_view(&caller, &NewView { name, base, columns, filter, replaces }).await
        };
        let put: Result<_, Error> = put.await;
        self.written(&caller, put).await
    }

    pub(crate) async fn drop_view(
        &self,
        request: v1::DropViewRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let caller = convert::caller_from(request.caller);
        let dropped = self.node.drop_view(&caller, &request.name).await;
        self.written(&caller, dropped).await
    }

    pub(crate) async fn list_views(&self) -> Result<v1::ListViewsResponse, Status> {
        let (index, views) = self.node.views().await.map_err(|error| self.failed(&error))?;
        let views = views.into_iter().map(view_to).collect();
        Ok(v1::ListViewsResponse { views, index: index.0 })
    }
}

fn column_from(column: v1::ViewColumn) -> Result<ViewColumn, Status> {
    let v1::ViewColumn { name, source, redaction } = column;
    let source = source.unwrap_or_else(|| name.clone());
    Ok(ViewColumn { name, source, redaction: redaction.map(redaction_from).transpose()? })
}

fn redaction_from(message: v1::Redaction) -> Result<Redaction, Status> {
    match (message.kind(), u8::try_from(message.prefix), u8::try_from(message.suffix)) {
        (RedactionKind::Null, Ok(0), Ok(0)) => Ok(Redaction::Null),
        (RedactionKind::Hash, Ok(0), Ok(0)) => Ok(Redaction::Hash),
        (RedactionKind::Mask, Ok(prefix), Ok(suffix)) => Ok(Redaction::Mask { prefix, suffix }),
        (RedactionKind::Unspecified, ..) => Err(invalid("unknown redaction kind")),
        (RedactionKind::Null | RedactionKind::Hash | RedactionKind::Mask, ..) => Err(invalid(
            "prefix and suffix are valid only for a mask redaction, and at most 255 each",
        )),
    }
}

pub(super) fn view_to(view: ViewInfo) -> v1::View {
    let ViewInfo { name, columns, definition, changed_at } = view;
    let definition = definition.map(|definition| v1::ViewDefinition {
        base: definition.base.to_string(),
        columns: definition.columns.into_iter().map(column_to).collect(),
        filter: definition
            .filter
            .map(|filter| alluvium_types::Dialect::of_stored(&filter.predicate).1.to_owned()),
    });
    v1::View { name: name.to_string(), columns, definition, changed_at: changed_at.0 }
}

fn column_to(column: ViewColumn) -> v1::ViewColumn {
    let redaction = column.redaction.map(|redaction| {
        let (kind, prefix, suffix) = match redaction {
            Redaction::Null => (RedactionKind::Null, 0, 0),
            Redaction::Hash => (RedactionKind::Hash, 0, 0),
            Redaction::Mask { prefix, suffix } => (RedactionKind::Mask, prefix, suffix),
        };
        v1::Redaction { kind: kind.into(), prefix: prefix.into(), suffix: suffix.into() }
    });
    v1::ViewColumn { name: column.name, source: Some(column.source), redaction }
}
