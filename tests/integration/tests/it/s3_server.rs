//! An S3 server of the test: the protocol of `s3s` over any object store, which can be held up, cut off or damaged.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use alluvium_types::{BucketPlace, Credentials};
use axum::error_handling::HandleError;
use bytes::Bytes;
use futures::StreamExt as _;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode, PutOptions};
use s3s::auth::SimpleAuth;
use s3s::dto::{
    AbortMultipartUploadInput, AbortMultipartUploadOutput, CompleteMultipartUploadInput,
    CompleteMultipartUploadOutput, CreateMultipartUploadInput, CreateMultipartUploadOutput,
    DeleteObjectInput, DeleteObjectOutput, DeleteObjectsInput, DeleteObjectsOutput, DeletedObject,
    ETag, ETagCondition, GetObjectInput, GetObjectOutput, HeadObjectInput, HeadObjectOutput,
    ListObjectsV2Input, ListObjectsV2Output, Object, PutObjectInput, PutObjectOutput,
    StreamingBlob, Timestamp, UploadPartInput, UploadPartOutput,
};
use s3s::service::S3ServiceBuilder;
use s3s::{Body, S3, S3Error, S3Request, S3Response, S3Result, s3_error};
use tokio::sync::watch;

/// The one bucket that the server has.
const BUCKET: &str = "lake";
const ACCESS_KEY: &str = "test-key";
const SECRET_KEY: &str = "test-secret";

/// A running server. It ends with the test's runtime.
pub(crate) struct S3Server {
    address: SocketAddr,
    memory: Arc<InMemory>,
    served: Served,
}

#[derive(Clone)]
struct Served {
    store: Arc<dyn ObjectStore>,
    /// Requests that were answered well, by method and key.
    counts: Arc<Mutex<BTreeMap<(&'static str, String), u64>>>,
    is_cut: Arc<watch::Sender<bool>>,
    /// Whether puts overwrite what they were told to leave.
    is_careless: Arc<watch::Sender<bool>>,
    /// Puts of data files wait while this is true; how many have come is beside it.
    is_held: Arc<watch::Sender<bool>>,
    waiting: Arc<watch::Sender<u64>>,
    /// Deletions wait while this is true; how many have come is beside it.
    is_keeping: Arc<watch::Sender<bool>>,
    deleting: Arc<watch::Sender<u64>>,
    lacks_bulk_delete: Arc<watch::Sender<bool>>,
    /// Multipart uploads by ID; `None` once one is completed or aborted.
    uploads: Arc<watch::Sender<Vec<Option<Parts>>>>,
}

/// The parts of a multipart upload by number.
type Parts = BTreeMap<i32, Vec<u8>>;

impl S3Server {
    pub(crate) async fn start() -> Self {
        let memory = Arc::new(InMemory::new());
        Self::over(Arc::clone(&memory) as _, memory).await
    }

    /// Serves a store that breaks on purpose, over the memory that it lies on.
    #[expect(clippy::disallowed_methods, reason = "a server of the test")]
    pub(crate) async fn over(store: Arc<dyn ObjectStore>, memory: Arc<InMemory>) -> Self {
        let served = Served {
            store,
            counts: Arc::default(),
            is_cut: Arc::default(),
            is_careless: Arc::default(),
            is_held: Arc::default(),
            waiting: Arc::default(),
            is_keeping: Arc::default(),
            deleting: Arc::default(),
            lacks_bulk_delete: Arc::default(),
            uploads: Arc::default(),
        };
        let mut builder = S3ServiceBuilder::new(served.clone());
        builder.set_auth(SimpleAuth::from_single(ACCESS_KEY, SECRET_KEY));
        let service = HandleError::new(builder.build(), async |error| format!("{error:?}"));
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0)).await.expect("a port");
        let address = listener.local_addr().expect("has one");
        let router = axum::Router::new().fallback_service(service);
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self { address, memory, served }
    }

    /// Returns a client's store of the bucket, as a node is given it.
    pub(crate) fn client(&self) -> Arc<dyn ObjectStore> {
        let variables = [
            ("AWS_ENDPOINT_URL", format!("http://{}", self.address)),
            ("AWS_ALLOW_HTTP", "true".to_owned()),
            ("AWS_REGION", "eu-central-1".to_owned()),
            ("AWS_ACCESS_KEY_ID", ACCESS_KEY.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", SECRET_KEY.to_owned()),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value));
        alluvium_engine::open_s3(&format!("s3://{BUCKET}/here"), variables).expect("an address")
    }

    /// Returns where the bucket is, as a cluster is told it, with the keys in a file.
    pub(crate) fn place(&self, key_file: &std::path::Path) -> BucketPlace {
        BucketPlace {
            url: format!("s3://{BUCKET}/here"),
            endpoint: Some(format!("http://{}", self.address)),
            region: Some("eu-central-1".to_owned()),
            allow_http: true,
            credentials: Credentials::File { path: key_file.display().to_string() },
        }
    }

    /// Writes the keys that the server takes into a file, or others.
    pub(crate) fn write_keys(key_file: &std::path::Path, is_right: bool) {
        let secret = if is_right { SECRET_KEY } else { "another" };
        let text = format!("AWS_ACCESS_KEY_ID={ACCESS_KEY}\nAWS_SECRET_ACCESS_KEY={secret}\n");
        alluvium_stdx::durable::write_private(key_file, text.as_bytes()).expect("writes");
    }

    /// Lets puts overwrite what they were told to leave, or not again.
    pub(crate) fn be_careless(&self, careless: bool) {
        self.served.is_careless.send_replace(careless);
    }

    /// Makes `DeleteObjects` fail as not implemented.
    pub(crate) fn disable_bulk_delete(&self) {
        self.served.lacks_bulk_delete.send_replace(true);
    }

    /// Returns the number of multipart uploads that are neither completed nor aborted.
    pub(crate) fn open_uploads(&self) -> usize {
        self.served.uploads.borrow().iter().flatten().count()
    }

    /// Returns how often each key was answered well.
    pub(crate) fn answered(&self, method: &'static str) -> BTreeMap<String, u64> {
        let counts = self.served.counts.lock().expect("no panic");
        let of_method = counts.iter().filter(|((found, _), _)| *found == method);
        of_method.map(|((_, key), count)| (key.clone(), *count)).collect()
    }

    /// Returns the data files that are there, with their bytes.
    pub(crate) async fn data_files(&self) -> BTreeMap<String, Bytes> {
        let mut found = BTreeMap::new();
        let mut listed = self.memory.list(None);
        while let Some(object) = listed.next().await {
            let path = object.expect("lists").location;
            if path.as_ref().ends_with(".parquet") {
                let got = self.memory.get(&path).await.expect("is there");
                found.insert(path.to_string(), got.bytes().await.expect("reads"));
            }
        }
        found
    }

    /// Replaces an object, as nobody should.
    pub(crate) async fn overwrite(&self, key: &str, bytes: Vec<u8>) {
        self.memory.put(&Path::from(key), bytes.into()).await.expect("puts");
    }

    /// Removes an object, as nobody should.
    pub(crate) async fn remove(&self, key: &str) {
        self.memory.delete(&Path::from(key)).await.expect("deletes");
    }

    /// Empties the bucket.
    pub(crate) async fn empty(&self) {
        let mut listed = self.memory.list(None);
        while let Some(object) = listed.next().await {
            let path = object.expect("lists").location;
            self.memory.delete(&path).await.expect("deletes");
        }
    }

    /// Answers every request with an error, or none again.
    pub(crate) fn cut(&self, cut: bool) {
        self.served.is_cut.send_replace(cut);
    }

    /// Lets puts of data files wait.
    pub(crate) fn hold(&self, hold: bool) {
        self.served.is_held.send_replace(hold);
    }

    /// Waits until so many puts of data files have come since the start.
    pub(crate) async fn until_asked(&self, puts: u64) {
        let mut waiting = self.served.waiting.subscribe();
        waiting.wait_for(|asked| puts <= *asked).await.expect("the server lives");
    }
}

impl S3Server {
    /// Lets deletions wait.
    pub(crate) fn keep(&self, keep: bool) {
        self.served.is_keeping.send_replace(keep);
    }

    /// Waits until one more deletion is asked for than before `asking`.
    pub(crate) async fn until_deleting<T>(&self, asking: impl AsyncFnOnce() -> T) -> T {
        let mut deleting = self.served.deleting.subscribe();
        let before = *deleting.borrow();
        let asked = asking().await;
        deleting.wait_for(|now| before < *now).await.expect("the server lives");
        asked
    }
}

impl Served {
    fn check(&self, bucket: &str) -> S3Result<()> {
        if *self.is_cut.borrow() {
            return Err(s3_error!(ServiceUnavailable));
        }
        match bucket == BUCKET {
            true => Ok(()),
            false => Err(s3_error!(NoSuchBucket)),
        }
    }

    /// Calls `change` with the slot of a multipart upload. It returns `None` for a closed one.
    fn with_upload<T>(
        &self,
        id: &str,
        change: impl FnOnce(&mut Option<Parts>) -> Option<T>,
    ) -> S3Result<T> {
        let mut result = None;
        self.uploads.send_modify(|uploads| {
            result = id.parse::<usize>().ok().and_then(|id| uploads.get_mut(id)).and_then(change);
        });
        result.ok_or_else(|| s3_error!(NoSuchUpload))
    }

    /// Stores an object and returns its ETag.
    async fn write(
        &self,
        key: String,
        bytes: Vec<u8>,
        if_none_match: Option<ETagCondition>,
    ) -> S3Result<Option<ETag>> {
        let mode = match if_none_match {
            Some(ETagCondition::Any) if *self.is_careless.borrow() => PutMode::Overwrite,
            Some(ETagCondition::Any) => PutMode::Create,
            Some(_) => return Err(s3_error!(NotImplemented)),
            None => PutMode::Overwrite,
        };
        let options = PutOptions { mode, ..PutOptions::default() };
        let path = path_of(&key)?;
        let put = self.store.put_opts(&path, bytes.into(), options).await.map_err(failed)?;
        self.count("PUT", key);
        Ok(put.e_tag.map(|tag| ETag::Strong(tag.trim_matches('"').to_owned())))
    }

    async fn delete(&self, key: &str) -> S3Result<()> {
        match self.store.delete(&path_of(key)?).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
            Err(error) => return Err(failed(error)),
        }
        self.count("DELETE", key.to_owned());
        Ok(())
    }

    fn count(&self, method: &'static str, key: String) {
        *self.counts.lock().expect("no panic").entry((method, key)).or_default() += 1;
    }
}

fn path_of(key: &str) -> S3Result<Path> {
    Path::parse(key).map_err(S3Error::internal_error)
}

async fn read_body(body: Option<StreamingBlob>) -> S3Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut body = body.ok_or_else(|| s3_error!(IncompleteBody))?;
    while let Some(part) = body.next().await {
        bytes.extend_from_slice(&part.map_err(|error| S3Error::internal_error(Cut(error)))?);
    }
    Ok(bytes)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "all others are the server's fault")]
fn failed(error: object_store::Error) -> S3Error {
    match error {
        object_store::Error::NotFound { .. } => s3_error!(NoSuchKey),
        object_store::Error::AlreadyExists { .. } => s3_error!(PreconditionFailed),
        other => S3Error::internal_error(other),
    }
}

#[expect(clippy::disallowed_types, reason = "the protocol's own")]
fn time_of(meta: &object_store::ObjectMeta) -> Timestamp {
    std::time::SystemTime::from(meta.last_modified).into()
}

fn tag(meta: &object_store::ObjectMeta) -> Option<ETag> {
    meta.e_tag.clone().map(|tag| ETag::Strong(tag.trim_matches('"').to_owned()))
}

#[async_trait::async_trait]
impl S3 for Served {
    async fn put_object(
        &self,
        request: S3Request<PutObjectInput>,
    ) -> S3Result<S3Response<PutObjectOutput>> {
        let input = request.input;
        self.check(&input.bucket)?;
        if input.key.ends_with(".parquet") {
            self.waiting.send_modify(|asked| *asked += 1);
            let mut held = self.is_held.subscribe();
            held.wait_for(|held| !held).await.expect("the server lives");
        }
        let e_tag =
            self.write(input.key, read_body(input.body).await?, input.if_none_match).await?;
        Ok(S3Response::new(PutObjectOutput { e_tag, ..PutObjectOutput::default() }))
    }

    async fn create_multipart_upload(
        &self,
        request: S3Request<CreateMultipartUploadInput>,
    ) -> S3Result<S3Response<CreateMultipartUploadOutput>> {
        self.check(&request.input.bucket)?;
        let mut output = CreateMultipartUploadOutput::default();
        self.uploads.send_modify(|uploads| {
            output.upload_id = Some(uploads.len().to_string());
            uploads.push(Some(Parts::new()));
        });
        Ok(S3Response::new(output))
    }

    async fn upload_part(
        &self,
        request: S3Request<UploadPartInput>,
    ) -> S3Result<S3Response<UploadPartOutput>> {
        let input = request.input;
        self.check(&input.bucket)?;
        let part = (input.part_number, read_body(input.body).await?);
        self.with_upload(&input.upload_id, |slot| slot.as_mut().map(|parts| parts.extend([part])))?;
        self.count("PART", input.key);
        let e_tag = Some(ETag::Strong(input.part_number.to_string()));
        Ok(S3Response::new(UploadPartOutput { e_tag, ..UploadPartOutput::default() }))
    }

    async fn complete_multipart_upload(
        &self,
        request: S3Request<CompleteMultipartUploadInput>,
    ) -> S3Result<S3Response<CompleteMultipartUploadOutput>> {
        let input = request.input;
        self.check(&input.bucket)?;
        let parts = self.with_upload(&input.upload_id, |slot| slot.clone())?;
        let bytes = Vec::from_iter(parts.into_values()).concat();
        let e_tag = self.write(input.key, bytes, input.if_none_match).await?;
        self.with_upload(&input.upload_id, Option::take)?;
        let output =
            CompleteMultipartUploadOutput { e_tag, ..CompleteMultipartUploadOutput::default() };
        Ok(S3Response::new(output))
    }

    async fn abort_multipart_upload(
        &self,
        request: S3Request<AbortMultipartUploadInput>,
    ) -> S3Result<S3Response<AbortMultipartUploadOutput>> {
        self.check(&request.input.bucket)?;
        self.with_upload(&request.input.upload_id, Option::take)?;
        Ok(S3Response::new(AbortMultipartUploadOutput::default()))
    }

    async fn delete_object(
        &self,
        request: S3Request<DeleteObjectInput>,
    ) -> S3Result<S3Response<DeleteObjectOutput>> {
        self.check(&request.input.bucket)?;
        self.delete(&request.input.key).await?;
        Ok(S3Response::new(DeleteObjectOutput::default()))
    }

    async fn get_object(
        &self,
        request: S3Request<GetObjectInput>,
    ) -> S3Result<S3Response<GetObjectOutput>> {
        let input = request.input;
        self.check(&input.bucket)?;
        let path = path_of(&input.key)?;
        let meta = self.store.head(&path).await.map_err(failed)?;
        let (range, content_range) = match input.range {
            Some(range) => {
                let range = range.check(meta.size).map_err(|_outside| s3_error!(InvalidRange))?;
                let last = range.end - 1;
                let text = format!("bytes {}-{last}/{}", range.start, meta.size);
                (range, Some(text))
            }
            None => (0..meta.size, None),
        };
        let bytes = self.store.get_range(&path, range).await.map_err(failed)?;
        self.count("GET", input.key);
        let output = GetObjectOutput {
            content_length: Some(i64::try_from(bytes.len()).expect("small")),
            content_range,
            e_tag: tag(&meta),
            last_modified: Some(time_of(&meta)),
            body: Some(StreamingBlob::from(Body::from(bytes))),
            ..GetObjectOutput::default()
        };
        Ok(S3Response::new(output))
    }

    async fn head_object(
        &self,
        request: S3Request<HeadObjectInput>,
    ) -> S3Result<S3Response<HeadObjectOutput>> {
        let input = request.input;
        self.check(&input.bucket)?;
        let meta = self.store.head(&path_of(&input.key)?).await.map_err(failed)?;
        let output = HeadObjectOutput {
            content_length: Some(i64::try_from(meta.size).expect("small")),
            e_tag: tag(&meta),
            last_modified: Some(time_of(&meta)),
            ..HeadObjectOutput::default()
        };
        Ok(S3Response::new(output))
    }

    /// Lists all at once: there are never many for a prefix.
    async fn list_objects_v2(
        &self,
        request: S3Request<ListObjectsV2Input>,
    ) -> S3Result<S3Response<ListObjectsV2Output>> {
        let input = request.input;
        self.check(&input.bucket)?;
        if input.delimiter.is_some() || input.start_after.is_some() {
            return Err(s3_error!(NotImplemented));
        }
        let (prefix, mut contents) = (input.prefix.unwrap_or_default(), Vec::new());
        let mut listed = self.store.list(None);
        while let Some(meta) = listed.next().await {
            let meta = meta.map_err(failed)?;
            if meta.location.as_ref().starts_with(&prefix) {
                contents.push(Object {
                    key: Some(meta.location.to_string()),
                    size: Some(i64::try_from(meta.size).expect("small")),
                    e_tag: tag(&meta),
                    last_modified: Some(time_of(&meta)),
                    ..Object::default()
                });
            }
        }
        let output = ListObjectsV2Output {
            is_truncated: Some(false),
            contents: Some(contents),
            ..ListObjectsV2Output::default()
        };
        Ok(S3Response::new(output))
    }

    async fn delete_objects(
        &self,
        request: S3Request<DeleteObjectsInput>,
    ) -> S3Result<S3Response<DeleteObjectsOutput>> {
        let input = request.input;
        self.check(&input.bucket)?;
        if *self.lacks_bulk_delete.borrow() {
            return Err(s3_error!(NotImplemented));
        }
        self.deleting.send_modify(|asked| *asked += 1);
        let mut kept = self.is_keeping.subscribe();
        kept.wait_for(|kept| !kept).await.expect("the server lives");
        let mut deleted = Vec::new();
        for object in input.delete.objects {
            self.delete(&object.key).await?;
            deleted.push(DeletedObject { key: Some(object.key), ..DeletedObject::default() });
        }
        let output =
            DeleteObjectsOutput { deleted: Some(deleted), ..DeleteObjectsOutput::default() };
        Ok(S3Response::new(output))
    }
}

/// A body that broke off.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Cut(Box<dyn std::error::Error + Send + Sync>);
