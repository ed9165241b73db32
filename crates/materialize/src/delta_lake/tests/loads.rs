//! Loads: a version has all rows of a load or none.

use std::sync::Arc;

use alluvium_types::{Append, Maintenance, RowSource, Stage, StageContent, UploadId};
use arrow::array::{ArrayRef, BinaryArray, StringArray};

use super::*;

const UPLOAD: UploadId = UploadId(7);

fn stage(lake: &mut Lake, part: u32, key: &[u8]) {
    let (schema_version, schema) = lake.schema();
    let keys: ArrayRef = Arc::new(BinaryArray::from_iter_values([key]));
    let values: ArrayRef = Arc::new(StringArray::from_iter_values(["loaded"]));
    let batch = RecordBatch::try_from_iter([("k", keys), ("v", values)]).expect("two columns");
    let batch = alluvium_rows::conform(&batch, &schema).expect("fits");
    let body = alluvium_rows::split(&batch, None).expect("small").remove(0).body;
    let content = StageContent::Rows { schema_version, rows: 1 };
    let stage = Stage { dataset: lake.dataset, upload: UPLOAD, part, content };
    let outcome = lake.send(Command::Stage(stage), &body);
    assert!(matches!(outcome, Outcome::Staged { .. }), "{outcome:?}");
}

fn seal_upload(lake: &mut Lake) -> FileId {
    let seal = Maintenance::SealUpload { dataset: lake.dataset, upload: UPLOAD };
    let outcome = lake.send(Command::Maintenance(seal), &Bytes::new());
    let Outcome::Sealed { file: Some(file), .. } = outcome else { panic!("{outcome:?}") };
    file
}

/// Publishes the table and returns its keys, each followed by the first letter of its value.
fn shown(lake: &mut Lake, writer: &mut DeltaLakeWriter) -> String {
    assert_eq!(findings(lake, writer.published()), []);
    let version = publish(lake, writer);
    assert_eq!(findings(lake, Some(version)), []);
    let text =
        |(key, value, _): Row| format!("{}{}", char::from(key[0]), &value.expect("a value")[..1]);
    read(lake, version).into_iter().map(text).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_load_appears_whole_and_earlier_tombstones_hide_none_of_its_rows() {
    // The commit finds the last part in a staged file, or still in the log.
    for (format, is_sealed) in
        [(INDEXES, true), (INDEXES, false), (CONTIGUOUS, true), (CONTIGUOUS, false)]
    {
        let (mut lake, mut writer) = (Lake::new(), DeltaLakeWriter::new(format));
        lake.append(&[row(b"a", "old"), row(b"z", "old")]);
        lake.seal();
        for (part, key) in (0..).zip([b"a", b"b", b"c"]) {
            stage(&mut lake, part, key);
            if part < 2 || is_sealed {
                let file = seal_upload(&mut lake);
                assert_eq!(shown(&mut lake, &mut writer), "ao zo");
                make(&mut lake, file);
            }
            assert_eq!(shown(&mut lake, &mut writer), "ao zo");
        }
        lake.tombstone(&[b"a"]);
        assert_eq!(shown(&mut lake, &mut writer), "zo");

        let source = RowSource::Staged { upload: UPLOAD, parts: 3, content_hash: 0 };
        let append = Append { dataset: lake.dataset, schema_version: lake.schema().0, source };
        assert_eq!(
            lake.send(Command::Append(append), &Bytes::new()),
            Outcome::Appended { rows: 3 }
        );
        // After a restart, every tombstone is resolved against every file.
        writer = DeltaLakeWriter::new(format);
        assert_eq!(shown(&mut lake, &mut writer), "al bl cl zo");
        lake.tombstone(&[b"b"]);
        assert_eq!(shown(&mut lake, &mut writer), "al cl zo");
    }
}
