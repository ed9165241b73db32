//! The names of backup manifests, and the encoding of log chunks.

use alluvium_engine::internals::{ManifestName, Object, decode_records, encode_records};
use alluvium_types::LogIndex;
use alluvium_wal::Record;
use bytes::Bytes;
use object_store::path::Path;

#[test]
fn a_log_chunk_has_fixed_bytes_and_a_truncated_one_is_refused() {
    let records = vec![Record { index: 7, tag: 1 << 64, payload: Bytes::from_static(b"ab") }];
    let chunk = encode_records(&records);
    let words = [7_u64, 0, 1, 2].map(u64::to_le_bytes).concat();
    assert_eq!(chunk, [words.as_slice(), b"ab"].concat());
    assert_eq!(decode_records(chunk.clone()), Some(records));
    assert!((1..chunk.len()).all(|end| decode_records(chunk.slice(..end)).is_none()));
}

#[test]
fn only_the_exact_name_is_a_manifest() {
    let name = ManifestName { index: LogIndex(12), time_ms: 5, blake3: Object::of(b"").blake3 };
    assert_eq!(ManifestName::parse(&name.key()), Some(name.clone()));
    for other in [format!("manifests/12-5-{}.json", name.blake3), "manifests/notes.json".into()] {
        assert_eq!(ManifestName::parse(&Path::from(other)), None);
    }
}
