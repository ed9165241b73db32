//! The arguments of `alluvium profile`.

use alluvium_proto::v1;
use clap::{Args, Subcommand};

#[derive(Debug, Args)]
pub(crate) struct ProfileOptions {
    /// Whether a text that exceeds the context is cut (the default) or refused
    #[arg(long, value_name = "BOOL")]
    truncate: Option<bool>,
    /// The length to which the model shortens its vectors
    #[arg(long, value_name = "N")]
    dimensions: Option<u32>,
    /// The context length of the embedding model, in tokens
    #[arg(long, value_name = "N")]
    num_ctx: Option<u32>,
    /// What precedes the text of a search when it is embedded
    #[arg(long, value_name = "TEXT")]
    query_prefix: Option<String>,
    /// What precedes the text of a row when it is embedded
    #[arg(long, value_name = "TEXT")]
    document_prefix: Option<String>,
    /// Where activation creates the bucket, if it does not exist
    #[arg(long, value_name = "URL", requires = "in_bucket")]
    bucket_url: Option<String>,
}

impl From<ProfileOptions> for v1::ProfileOptions {
    fn from(options: ProfileOptions) -> Self {
        let ProfileOptions {
            truncate,
            dimensions,
            num_ctx,
            query_prefix,
            document_prefix,
            bucket_url,
        } = options;
        Self { truncate, dimensions, num_ctx, query_prefix, document_prefix, bucket_url }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Profile {
    /// Create a profile, or replace one that is not active
    #[command(after_help = examples!(
        "alluvium profile put library --tables docs,notes --embedding-model all-minilm",
    ))]
    Put {
        /// Profile name
        name: String,
        /// Tables that may be searched while it is active, comma-separated
        #[arg(long, value_name = "NAMES", value_delimiter = ',', required = true)]
        tables: Vec<String>,
        /// Ollama model that embeds texts
        #[arg(long, value_name = "MODEL")]
        embedding_model: String,
        /// Ollama model to keep in memory for text generation
        #[arg(long, value_name = "MODEL")]
        generation_model: Option<String>,
        /// Also require the tables to be stored in this bucket
        #[arg(long, value_name = "BUCKET")]
        in_bucket: Option<String>,
        #[command(flatten)]
        options: Box<ProfileOptions>,
    },
    /// List the profiles
    ///
    /// Prints name, active, tables, bucket, embedding_model and generation_model.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium profile list"))]
    List,
    /// Make a profile the cluster's active one, unload the previous models and preload its own
    ///
    /// Prints index, profile, unloaded, preloaded, models_in_memory and ollama_error.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium profile activate library"))]
    Activate {
        /// Profile name
        name: String,
    },
    /// Deactivate the active profile and unload its models
    ///
    /// Prints the same fields as `profile activate`.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium profile deactivate"))]
    Deactivate,
    /// Show the active profile and the models in memory
    ///
    /// Prints the same fields as `profile activate`.
    #[command(verbatim_doc_comment, after_help = examples!("alluvium profile active"))]
    Active,
    /// Drop a profile that is not active
    #[command(after_help = examples!("alluvium profile drop library"))]
    Drop {
        /// Profile name
        name: String,
    },
}
