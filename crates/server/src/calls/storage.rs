//! Calls on storage: the rescue bucket, moving a table, backups, and user objects (blobs).

use alluvium_engine::{BlobRead, BlobWriter, Written};
use alluvium_proto::v1;
use bytes::Bytes;
use tonic::Status;

use super::Calls;
use crate::convert;

impl Calls {
    /// Sets or clears the bucket that receives rescue copies.
    pub async fn set_rescue(
        &self,
        request: v1::SetRescueRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let v1::SetRescueRequest { caller, name } = request;
        let caller = convert::caller_from(caller);
        let set = self.node.set_rescue(&caller, name.as_deref()).await;
        self.written(&caller, set).await
    }

    /// Moves a table's data files to another bucket.
    pub async fn move_dataset(
        &self,
        request: v1::MoveDatasetRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let v1::MoveDatasetRequest { caller, name, bucket } = request;
        let caller = convert::caller_from(caller);
        let moved = Box::pin(self.node.move_dataset(&caller, &name, &bucket)).await;
        self.written(&caller, moved).await
    }

    pub(crate) async fn begin_blob(&self, place: (&str, &str)) -> Result<BlobWriter, Status> {
        self.node.begin_blob(place).await.map_err(|error| self.failed(&error))
    }

    pub(crate) async fn push_blob(
        &self,
        writer: &mut BlobWriter,
        bytes: Bytes,
    ) -> Result<(), Status> {
        writer.push(bytes).await.map_err(|error| self.failed(&error))
    }

    pub(crate) async fn finish_blob(
        &self,
        caller: Option<v1::Caller>,
        writer: BlobWriter,
    ) -> Result<Written, Status> {
        let caller = convert::caller_from(caller);
        let put = writer.finish(&caller).await;
        self.done(&caller, put).await
    }

    pub(crate) async fn drop_blob(
        &self,
        caller: Option<v1::Caller>,
        place: (&str, &str),
    ) -> Result<Written, Status> {
        let caller = convert::caller_from(caller);
        let dropped = self.node.drop_blob(&caller, place).await;
        self.done(&caller, dropped).await
    }

    pub(crate) async fn blob(&self, bucket: &str, name: &str) -> Result<BlobRead, Status> {
        self.node.blob(bucket, name).await.map_err(|error| self.failed(&error))
    }
}
