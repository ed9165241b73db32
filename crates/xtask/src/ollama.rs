//! Installs Ollama and an embedding model in the cache directory, where the long tests find them.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::{child, conda, setup, ui};

const OLLAMA: conda::Program = conda::Program {
    name: "ollama",
    binary: "ollama",
    version: "0.24.0",
    build: "cpu*",
    companions: &[],
    reason: "the tests embed texts",
    variable: "ALLUVIUM_TEST_OLLAMA",
};

const MODEL: &str = "sentence-transformers/all-MiniLM-L6-v2";
/// What Ollama converts. The repository also has the weights in several other formats.
const MODEL_FILES: [&str; 8] = [
    "config.json",
    "model.safetensors",
    "modules.json",
    "1_Pooling/config.json",
    "sentence_bert_config.json",
    "special_tokens_map.json",
    "tokenizer.json",
    "tokenizer_config.json",
];
/// httpx2 2.19 fails with a timeout of more than 24 days, which `HF_HUB_ETAG_TIMEOUT` may have.
const HUB_PINS: [(&str, &str); 2] = [("huggingface_hub", "2.10.0"), ("httpx2", "2.18.5")];

/// Installs what is missing.
pub(crate) fn install() -> Result<()> {
    OLLAMA.install()?;
    download_model(&child::cache_dir()?)
}

fn download_model(cache: &Path) -> Result<()> {
    let directory = cache.join("models/all-MiniLM-L6-v2");
    // A file gets its name when its download is complete.
    let is_complete = || MODEL_FILES.iter().all(|file| directory.join(file).exists());
    if is_complete() {
        return Ok(());
    }
    ui::warn(&format!("missing: the model {MODEL} in {}", directory.display()));
    let environment = cache.join("hub");
    child::run(Command::new("python3").args(["-m", "venv"]).arg(&environment))?;
    setup::add_pins(&environment.join("bin/python"), &HUB_PINS)?;
    let mut download = Command::new(environment.join("bin/hf"));
    download.args(["download", MODEL]).args(MODEL_FILES);
    child::run(download.arg("--local-dir").arg(&directory))?;
    ensure!(is_complete(), "the download succeeded but {} is incomplete", directory.display());
    Ok(())
}
