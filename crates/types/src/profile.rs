//! Search profiles: which tables are searched, and with which models. Entry format 9.

use bincode::{Decode, Encode};

use crate::{BucketName, BucketPlace, Credentials, DatasetName, ErrorKind};

const TABLES_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 63;
const MODEL_BYTES_MAX: usize = 256;
const PREFIX_BYTES_MAX: usize = 1_024;
/// These are parts of HTTP routes.
const RESERVED: [&str; 2] = ["active", "deactivate"];

/// The definition of a profile.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Profile {
    /// The tables and views that may be searched while it is active. They need not exist yet.
    pub tables: Vec<DatasetName>,
    /// The bucket that they must be in; `None` for any.
    pub bucket: Option<String>,
    /// The Ollama model that embeds text.
    pub embedding_model: String,
    /// Another Ollama model to keep loaded, for the application's own use.
    pub generation_model: Option<String>,
}

/// The parts of a profile that need entry format 14.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct ProfileOptions {
    /// Whether Ollama cuts a text that exceeds the context, as it does by default, or refuses it.
    pub truncate: Option<bool>,
    /// The length to which vectors are shortened.
    pub dimensions: Option<u32>,
    /// The context length of the embedding model, in tokens.
    pub num_ctx: Option<u32>,
    /// What precedes the text of a search when it is embedded.
    pub query_prefix: Option<String>,
    /// The same for the text of a row.
    pub document_prefix: Option<String>,
    /// Where an activation creates the profile's bucket, if that does not exist.
    pub bucket_url: Option<String>,
}

impl ProfileOptions {
    /// Returns the place of the bucket. Its other settings come from each node's environment.
    #[must_use]
    pub fn bucket_place(&self) -> Option<BucketPlace> {
        let (url, credentials) = (self.bucket_url.clone()?, Credentials::Environment);
        Some(BucketPlace { url, endpoint: None, region: None, allow_http: false, credentials })
    }

    /// Checks them for a profile.
    ///
    /// # Errors
    /// The first fault.
    pub fn check(&self, profile: &Profile) -> Result<(), ProfileFault> {
        let mut prefixes = self.query_prefix.iter().chain(&self.document_prefix);
        if [self.dimensions, self.num_ctx].contains(&Some(0))
            || prefixes.any(|it| PREFIX_BYTES_MAX < it.len())
        {
            return Err(ProfileFault::Options);
        }
        let is_named = profile.bucket.as_ref().is_some_and(|it| it.parse::<BucketName>().is_ok());
        let is_valid = self.bucket_place().is_none_or(|place| is_named && place.validate().is_ok());
        is_valid.then_some(()).ok_or(ProfileFault::BucketUrl)
    }
}

/// A change of the profiles.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[expect(missing_docs, reason = "the fields are the profile's name and definition")]
pub enum ProfileChange {
    /// Creates a profile, or replaces one that is not active.
    Put { name: String, profile: Profile },
    /// Drops a profile that is not active.
    Drop { name: String },
    /// Makes a profile the only active one.
    Activate { name: String },
    /// Leaves the cluster without an active profile, if this is the active one.
    Deactivate { name: String },
    /// As `Put`, with options. It needs entry format 14.
    PutWith { name: String, profile: Profile, options: Box<ProfileOptions> },
}

/// Why a change of a profile is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each message says what its variant is")]
pub enum ProfileFault {
    #[error("does not exist")]
    NotFound,
    #[error("is active; deactivate it first")]
    Active,
    #[error("is not active")]
    NotActive,
    #[error("needs a name of 1 to 63 letters, digits, _ and -, other than active and deactivate")]
    Name,
    #[error("must name 1 to 256 tables")]
    Tables,
    #[error("needs names of models and buckets of 1 to 256 bytes, without spaces")]
    Model,
    #[error("would exceed the limit of 256 profiles")]
    TooMany,
    #[error("needs dimensions and num_ctx of at least 1, and prefixes of at most 1024 bytes")]
    Options,
    #[error("needs a valid bucket name and an s3://, file:// or memory:// URL to create a bucket")]
    BucketUrl,
}

impl Profile {
    /// Checks a definition and its name.
    ///
    /// # Errors
    /// The first fault.
    pub fn check(&self, name: &str) -> Result<(), ProfileFault> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
        let is_name = (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_plain);
        if !is_name || RESERVED.contains(&name) {
            return Err(ProfileFault::Name);
        }
        if !(1..=TABLES_MAX).contains(&self.tables.len()) {
            return Err(ProfileFault::Tables);
        }
        let is_word = |text: &String| {
            (1..=MODEL_BYTES_MAX).contains(&text.len())
                && text.bytes().all(|it| it.is_ascii_graphic())
        };
        let mut words =
            [&self.embedding_model].into_iter().chain(&self.generation_model).chain(&self.bucket);
        words.all(is_word).then_some(()).ok_or(ProfileFault::Model)
    }
}

impl ProfileChange {
    /// Returns the name of the profile.
    #[must_use]
    pub fn name(&self) -> &str {
        let (Self::Put { name, .. }
        | Self::PutWith { name, .. }
        | Self::Drop { name }
        | Self::Activate { name }
        | Self::Deactivate { name }) = self;
        name
    }
}

impl ProfileFault {
    pub(crate) fn kind(self) -> ErrorKind {
        match self {
            Self::NotFound => ErrorKind::NotFound,
            Self::Active | Self::NotActive => ErrorKind::Conflict,
            Self::Name
            | Self::Tables
            | Self::Model
            | Self::TooMany
            | Self::Options
            | Self::BucketUrl => ErrorKind::InvalidArgument,
        }
    }
}
