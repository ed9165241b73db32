//! The arguments of `alluvium serve`.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::cluster::{CLUSTER, Peer};

const SECURITY: &str = "Security options";
const QUERY: &str = "Query options";
const STORAGE: &str = "Storage options";
const INTEGRITY: &str = "Integrity options";

#[derive(Debug, Args)]
pub(crate) struct Serve {
    /// Address for gRPC, Flight SQL and HTTP; port 0 picks a free port [default: 127.0.0.1:7171]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) listen: Option<String>,
    /// Also serve the PostgreSQL protocol on this address, such as 127.0.0.1:5432
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) postgres: Option<String>,
    /// Refuse PostgreSQL clients that name another database than this. Without this flag, every
    /// name opens the same tables, and one other than `alluvium` gets a warning
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) database: Option<String>,
    /// Set the SQL dialect of the whole cluster at startup, as `ALTER SYSTEM SET dialect` does.
    /// Without this flag, the cluster keeps its dialect
    #[arg(long, value_name = "DIALECT", value_parser = super::dialect::dialects())]
    pub(crate) dialect: Option<alluvium_types::Dialect>,
    /// Serve local programs, as for the Python package: require authentication, accept the token
    /// in run/server.json, and stop when no process locks run/clients in the data directory
    #[arg(long, verbatim_doc_comment)]
    pub(crate) embedded: bool,

    /// Require authentication. The first start writes an administrator's token to the file
    /// admin-token in the data directory
    #[arg(long, help_heading = SECURITY, verbatim_doc_comment)]
    pub(crate) auth: bool,
    /// Also accept the bearer tokens of this OIDC issuer
    #[arg(long, value_name = "URL", requires_all = ["auth", "oidc_audience"])]
    #[arg(help_heading = SECURITY)]
    pub(crate) oidc_issuer: Option<String>,
    /// Audience that such a token must have
    #[arg(long, value_name = "NAME", requires = "oidc_issuer", help_heading = SECURITY)]
    pub(crate) oidc_audience: Option<String>,
    /// Claim that identifies the user [default: sub]
    #[arg(long, value_name = "CLAIM", requires = "oidc_issuer", help_heading = SECURITY)]
    pub(crate) oidc_claim: Option<String>,
    /// Map a value of that claim to a user; may be repeated [default: the value is the name]
    #[arg(long, value_name = "VALUE=USER", requires = "oidc_issuer", help_heading = SECURITY)]
    pub(crate) oidc_user: Vec<String>,
    /// Also accept tokens with this value of iss, if the issuer's keys signed them; may be repeated
    #[arg(long, value_name = "NAME", requires = "oidc_issuer", help_heading = SECURITY)]
    pub(crate) oidc_issuer_alias: Vec<String>,
    /// Claim that has the audience [default: aud]
    #[arg(long, value_name = "CLAIM", requires = "oidc_issuer", help_heading = SECURITY)]
    pub(crate) oidc_audience_claim: Option<String>,
    /// Accept the claim email even if the issuer has not verified the address
    #[arg(long, requires = "oidc_claim", help_heading = SECURITY)]
    pub(crate) oidc_unverified_email: bool,
    /// Read the issuer's keys from this file (JWKS) instead of requesting them
    #[arg(long, value_name = "FILE", requires = "oidc_issuer", help_heading = SECURITY)]
    pub(crate) oidc_keys: Option<PathBuf>,
    /// Require TLS for all client connections, using this certificate chain (PEM)
    #[arg(long, value_name = "FILE", requires = "tls_key", help_heading = SECURITY)]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Private key for --tls-cert (PEM)
    #[arg(long, value_name = "FILE", requires = "tls_cert", help_heading = SECURITY)]
    pub(crate) tls_key: Option<PathBuf>,
    /// Allow a non-loopback client address without authentication or TLS
    #[arg(long, help_heading = SECURITY)]
    pub(crate) insecure: bool,
    /// Also accept this name in a browser's Host header; may be repeated. Needed only on a
    /// loopback address or without --auth, and not for IP addresses or localhost
    #[arg(long, value_name = "NAME", help_heading = SECURITY, verbatim_doc_comment)]
    pub(crate) allow_host: Vec<String>,

    /// Fail queries that return more rows than this
    #[arg(long, value_name = "ROWS", help_heading = QUERY)]
    pub(crate) row_limit: Option<u64>,
    /// Number of queries that sort, group or join at once, each with up to --query-memory
    #[arg(long, value_name = "COUNT", default_value = "2", help_heading = QUERY)]
    pub(crate) concurrent_queries: NonZeroUsize,
    /// Number of statements that may wait to run; further ones are rejected
    #[arg(long, value_name = "COUNT", default_value = "4096", help_heading = QUERY)]
    pub(crate) query_queue: NonZeroUsize,

    /// How tables are published as Delta Lake tables in their buckets
    #[arg(long, value_enum, default_value = "vectors", help_heading = STORAGE)]
    pub(crate) delta_lake: DeltaLake,
    #[command(flatten)]
    pub(crate) log: LogSize,
    /// Back up the cluster to this directory or `s3://BUCKET[/PREFIX]` while this node leads.
    /// S3 is configured by the AWS environment variables
    #[arg(long, value_name = "LOCATION", help_heading = STORAGE, verbatim_doc_comment)]
    pub(crate) backup_to: Option<String>,
    /// Interval between scheduled backups [default: 1h]
    #[arg(long, value_name = "TIME", requires = "backup_to", help_heading = STORAGE)]
    pub(crate) backup_every: Option<String>,
    /// Prune after each scheduled backup, as `backup prune --keep` does [default: keep all]
    #[arg(long, value_name = "COUNT|TIME", requires = "backup_to", help_heading = STORAGE)]
    pub(crate) backup_keep: Option<String>,
    /// How long a table that is dropped through this node can be undropped; 0 deletes its data
    /// at once [default: 24h]
    #[arg(long, value_name = "TIME", help_heading = STORAGE, verbatim_doc_comment)]
    pub(crate) drop_grace: Option<String>,
    /// Size of the cache of shared buckets in the data directory; 0 disables it
    #[arg(long, value_name = "BYTES", default_value = "10GiB", help_heading = STORAGE)]
    pub(crate) disk_cache: String,
    /// Whether large writes through this node to shared buckets bypass the log
    #[arg(long, value_name = "MODE", value_parser = ["on", "off"], default_value = "on")]
    #[arg(help_heading = STORAGE)]
    pub(crate) writes_by_reference: String,

    #[command(flatten)]
    pub(crate) peer: Peer,
    /// Raft heartbeat interval; use the same value on every node.
    /// The election timeout is 7.5 to 10 intervals
    #[arg(long, value_name = "TIME", default_value = "100ms")]
    #[arg(help_heading = CLUSTER, verbatim_doc_comment)]
    pub(crate) heartbeat: String,
    /// How long garbage collection waits for a silent learner while this node leads
    #[arg(long, value_name = "TIME", default_value = "10m", help_heading = CLUSTER)]
    pub(crate) learner_timeout: String,
    /// Which queries this node spreads over the members, unless their session sets `distributed`
    #[arg(long, value_name = "MODE", value_parser = ["auto", "on", "off"], default_value = "auto")]
    #[arg(env = "ALLUVIUM_DISTRIBUTED", hide_env_values = true, help_heading = CLUSTER)]
    pub(crate) distributed: String,

    /// Maximum interval between comparisons of the replicas' state digests
    #[arg(long, value_name = "TIME", default_value = "10s", help_heading = INTEGRITY)]
    pub(crate) compare_every: String,
    /// What to do when this node's state diverges from the other replicas
    #[arg(long, value_enum, default_value = "automatic", help_heading = INTEGRITY)]
    pub(crate) reinstall: Reinstall,
    /// Interval between scrubs, which read all stored data and repair corruption.
    /// The first scrub starts within an hour
    #[arg(long, value_name = "TIME", default_value = "24h")]
    #[arg(help_heading = INTEGRITY, verbatim_doc_comment)]
    pub(crate) scrub_every: String,
    /// Let erasures through this node assume that no `ALTER COLUMN .. TYPE` or `USING` below cluster
    /// format 15 changed the values of a key. If one did, they can erase the wrong rows
    #[arg(long, help_heading = INTEGRITY)]
    pub(crate) assume_stable_keys: bool,
}

/// The size limits of the log.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct LogSize {
    /// Log size at which rows are sealed so that the log can be truncated [default: 1GiB]
    #[arg(long, value_name = "SIZE", help_heading = STORAGE)]
    pub(crate) log_bytes: Option<String>,
    /// Size of a log segment; a new directory preallocates two. The largest log entries need
    /// at least 16MiB [default: 64MiB]
    #[arg(long, value_name = "SIZE", help_heading = STORAGE, verbatim_doc_comment)]
    pub(crate) segment_bytes: Option<String>,
}

/// Which Delta Lake tables are written beside the data files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum DeltaLake {
    /// No Delta Lake tables
    Off,
    /// Versions are log indexes; deleted rows are in inline deletion vectors
    Vectors,
    /// Versions are log indexes; files with deleted rows are rewritten first
    Compacted,
    /// Contiguous versions, with a last-checkpoint file and deletion vectors in files
    Contiguous,
}

/// What a node does when its state diverges from the other replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Reinstall {
    /// Replace the state with another node's, up to three times
    Automatic,
    /// Stay in quarantine until `alluvium cluster reinstall`
    ByHand,
}
