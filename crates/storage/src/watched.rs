//! An object store that records its requests in the journal.
//!
//! Requests and responses pass unchanged. Each request is recorded once, even if its response is
//! cut off.

use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Poll, ready};

use async_trait::async_trait;
use bytes::Bytes;
use futures::future;
use futures::stream::{self, BoxStream, StreamExt as _};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, RenameOptions,
};

use crate::error::Operation;
use crate::journal::{Journal, Request};

/// Tells a journal how requests end.
#[derive(Debug)]
pub(crate) struct WatchedStore {
    inner: Arc<dyn ObjectStore>,
    bucket: Arc<str>,
    journal: Journal,
}

impl WatchedStore {
    pub(crate) fn new(inner: Arc<dyn ObjectStore>, bucket: Arc<str>, journal: Journal) -> Self {
        Self { inner, bucket, journal }
    }

    fn begin(&self, operation: Operation, key: &Path) -> Request {
        self.journal.begin(&self.bucket, operation, key.to_string())
    }
}

impl fmt::Display for WatchedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for WatchedStore {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        opts: PutOptions,
    ) -> object_store::Result<PutResult> {
        let request = self.begin(Operation::Put, location);
        request.end(self.inner.put_opts(location, payload, opts).await)
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        opts: PutMultipartOptions,
    ) -> object_store::Result<Box<dyn MultipartUpload>> {
        let request = self.begin(Operation::Put, location);
        request.end(self.inner.put_multipart_opts(location, opts).await)
    }

    async fn get_opts(
        &self,
        location: &Path,
        options: GetOptions,
    ) -> object_store::Result<GetResult> {
        let operation = if options.head { Operation::Head } else { Operation::Get };
        let mut request = self.begin(operation, location);
        let is_head = options.head;
        let got = match self.inner.get_opts(location, options).await {
            Ok(got) => got,
            Err(error) => return request.end(Err(error)),
        };
        let (meta, attributes, range) =
            (got.meta.clone(), got.attributes.clone(), got.range.clone());
        let payload = match got.payload {
            payload if is_head => {
                request.end(Ok(()))?;
                payload
            }
            GetResultPayload::Stream(parts) => {
                request.answered();
                GetResultPayload::Stream(until_end(request, parts))
            }
            // Whoever gets an open file reads it unseen.
            GetResultPayload::File(..) => {
                let bytes = request.end(got.bytes().await)?;
                GetResultPayload::Stream(stream::once(future::ready(Ok(bytes))).boxed())
            }
        };
        Ok(GetResult { payload, meta, range, attributes })
    }

    async fn get_ranges(
        &self,
        location: &Path,
        ranges: &[Range<u64>],
    ) -> object_store::Result<Vec<Bytes>> {
        let request = self.begin(Operation::Get, location);
        request.end(self.inner.get_ranges(location, ranges).await)
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, object_store::Result<Path>>,
    ) -> BoxStream<'static, object_store::Result<Path>> {
        let (bucket, journal) = (Arc::clone(&self.bucket), self.journal.clone());
        // Many may go in one request; they are answered in their order.
        let asked: Arc<Mutex<VecDeque<Request>>> = Arc::default();
        let waiting = Arc::clone(&asked);
        let locations = locations.inspect(move |location| {
            if let Ok(location) = location {
                let request = journal.begin(&bucket, Operation::Delete, location.to_string());
                waiting.lock().unwrap_or_else(PoisonError::into_inner).push_back(request);
            }
        });
        let note = move |deleted: object_store::Result<Path>| {
            let request = asked.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
            match request {
                Some(request) => request.end(deleted),
                None => deleted,
            }
        };
        self.inner.delete_stream(locations.boxed()).map(note).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, object_store::Result<ObjectMeta>> {
        let request = self.begin(Operation::List, prefix.unwrap_or(&Path::default()));
        until_end(request, self.inner.list(prefix))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> object_store::Result<ListResult> {
        let request = self.begin(Operation::List, prefix.unwrap_or(&Path::default()));
        request.end(self.inner.list_with_delimiter(prefix).await)
    }

    async fn copy_opts(
        &self,
        from: &Path,
        to: &Path,
        options: CopyOptions,
    ) -> object_store::Result<()> {
        let request = self.begin(Operation::Put, to);
        request.end(self.inner.copy_opts(from, to, options).await)
    }

    async fn rename_opts(
        &self,
        from: &Path,
        to: &Path,
        options: RenameOptions,
    ) -> object_store::Result<()> {
        let request = self.begin(Operation::Rename, from);
        request.end(self.inner.rename_opts(from, to, options).await)
    }
}

/// Ends a request with its answer, or with the first part of it that fails.
fn until_end<T: 'static>(
    request: Request,
    mut parts: BoxStream<'static, object_store::Result<T>>,
) -> BoxStream<'static, object_store::Result<T>> {
    let mut request = Some(request);
    let watched = stream::poll_fn(move |context| {
        let part = ready!(parts.poll_next_unpin(context));
        match (&part, &mut request) {
            (Some(Ok(_)), Some(request)) => request.answered(),
            (Some(Err(error)), Some(request)) => request.broke(error),
            (None, request) => {
                if let Some(request) = request.take() {
                    request.end(Ok(())).expect("it is passed through");
                }
            }
            (Some(_), None) => {}
        }
        Poll::Ready(part)
    });
    watched.boxed()
}
