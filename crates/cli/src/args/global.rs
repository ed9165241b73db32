//! The options that every command accepts.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use crate::output::Format;

/// Global options. `config` merges them with the environment and the configuration file.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// Open this data directory directly, without a server
    #[arg(long, global = true, value_name = "DIR", conflicts_with = "connect")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Connect to a running server, such as `http://127.0.0.1:7171`
    #[arg(long, global = true, value_name = "URL")]
    pub(crate) connect: Option<String>,
    /// Read and write the tables of this branch [default: main]
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) branch: Option<String>,
    /// Output format: table, json, jsonl, csv or arrow [default: table]
    #[arg(short, long, global = true, value_enum, hide_possible_values = true)]
    pub(crate) output: Option<Format>,
    /// In CSV output, prefix text that a spreadsheet would run as a formula with an apostrophe
    #[arg(long, global = true)]
    pub(crate) escape_formulas: bool,
    /// Configuration file [default: alluvium/config.toml in `$XDG_CONFIG_HOME` or `~/.config`]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Memory budget of the process, from which the other memory settings get their defaults;
    /// 0 for none [default: the limit of its cgroup]
    #[arg(long, global = true, value_name = "BYTES", verbatim_doc_comment)]
    pub(crate) memory: Option<String>,
    /// Memory that one query may use before it spills to disk [default: 1GiB]
    #[arg(long, global = true, value_name = "BYTES")]
    pub(crate) query_memory: Option<String>,
    /// Memory for the data files of pinned tables; 0 keeps none in memory [default: 1GiB]
    #[arg(long, global = true, value_name = "BYTES")]
    pub(crate) pinned_memory: Option<String>,
    /// Size of the query result cache; 0 disables it [default: 64MiB for serve, otherwise 0]
    #[arg(long, global = true, value_name = "BYTES")]
    pub(crate) answer_cache: Option<String>,
    /// Timeout for a statement; with --connect, for any request
    /// [default: 5m; 10m with --connect; 24h for export and --embed]
    #[arg(long, global = true, value_name = "TIME", verbatim_doc_comment)]
    pub(crate) statement_timeout: Option<String>,
    /// Shared bucket, which must be set on every node; repeatable. Credentials and endpoint
    /// come from the standard AWS variables, such as AWS_ACCESS_KEY_ID
    #[arg(
        long,
        global = true,
        value_name = "NAME=s3://BUCKET[/PREFIX]",
        conflicts_with = "connect",
        verbatim_doc_comment
    )]
    pub(crate) bucket: Vec<String>,
    /// Ollama server that embeds texts, such as `http://127.0.0.1:11434`
    #[arg(long, global = true, value_name = "URL", conflicts_with = "connect")]
    pub(crate) ollama: Option<String>,
    /// Timeout for each request to Ollama [default: 2m]
    #[arg(long, global = true, value_name = "TIME", conflicts_with = "connect")]
    pub(crate) ollama_timeout: Option<String>,
    /// Log level: error, warn, info, debug, trace, or a filter such as alluvium_engine=debug
    /// [default: info for serve, error for demo, otherwise warn; error for openraft]
    #[arg(long, global = true, value_name = "LEVEL", verbatim_doc_comment)]
    pub(crate) log_level: Option<String>,
    /// Log format: text or json [default: text]
    #[arg(long, global = true, value_enum, hide_possible_values = true)]
    pub(crate) log_format: Option<LogFormat>,
    /// OTLP/gRPC collector to which a server sends traces
    /// [default: OTEL_EXPORTER_OTLP_ENDPOINT if set]
    #[arg(long, global = true, value_name = "URL", verbatim_doc_comment)]
    pub(crate) otlp_endpoint: Option<String>,
    /// Name recorded in the log as the author of a change [default: `$USER`, or alluvium]
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) actor: Option<String>,
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// Plain text
    #[default]
    Text,
    /// One JSON object per line
    Json,
}
