//! Golden bytes, and frames that lie.

use super::*;
use crate::{
    AccessChange, BucketChange, Command, DataType, DatasetId, DatasetKey, Drop, Incarnation,
    LogIndex, Maintenance, PolicySetting, Register, SchemaChange, Seal, Sequence, SessionId,
    SessionRef, Step,
};

fn envelope() -> Envelope {
    let dataset = DatasetKey { id: DatasetId([7; 16]), incarnation: Incarnation(3) };
    Envelope {
        session: Some(SessionRef { id: SessionId(9), sequence: Sequence(2) }),
        actor: "ada".to_owned(),
        proposed_at_ms: 1_700_000_000_000,
        expected_index: Some(LogIndex(41)),
        command: Command::Seal(Seal { dataset }),
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn the_bytes_of_an_entry_are_pinned() {
    let entry = Entry::command(&envelope(), b"body").expect("small");
    let golden = include_str!("../../../../tests/testdata/entry/seal-v1.hex").trim();
    assert_eq!(hex(entry.as_bytes()), golden);
}

#[test]
fn an_entry_reads_back_as_it_was_written() {
    let entry = Entry::command(&envelope(), b"body").expect("small");
    let parsed = Entry::parse(entry.as_bytes().clone()).expect("its own bytes");
    assert_eq!(parsed.envelope().expect("a command"), envelope());
    assert_eq!(parsed.body(), Bytes::from_static(b"body"));
    assert_eq!((parsed.as_bytes().len() - 4) % ALIGNMENT, 0);
}

#[test]
fn every_flipped_bit_is_found() {
    let good = Entry::command(&envelope(), b"body").expect("small").as_bytes().to_vec();
    for at in 0..good.len() {
        for bit in 0..8 {
            let mut bad = good.clone();
            bad[at] ^= 1 << bit;
            assert!(Entry::parse(Bytes::from(bad)).is_err(), "bit {bit} of byte {at}");
        }
    }
}

#[test]
fn every_cut_is_found() {
    let good = Entry::command(&envelope(), b"body").expect("small").as_bytes().clone();
    for length in 0..good.len() {
        assert!(Entry::parse(good.slice(..length)).is_err(), "cut to {length} bytes");
    }
}

#[test]
fn an_entry_has_the_oldest_format_that_knows_its_command() {
    let version = |entry: Entry| u16::from_le_bytes([entry.as_bytes()[4], entry.as_bytes()[5]]);
    assert_eq!(version(Entry::blank()), 1);
    assert_eq!(version(Entry::command(&envelope(), b"").expect("small")), 1);
    let mut checkpoint = envelope();
    checkpoint.command = Command::Checkpoint(crate::Checkpoint::Point);
    assert_eq!(version(Entry::command(&checkpoint, b"").expect("small")), 2);
    let mut transaction = envelope();
    transaction.command = Command::Transaction(crate::Transaction { steps: Vec::new() });
    assert_eq!(version(Entry::command(&transaction, b"").expect("small")), 3);
    let mut view = envelope();
    let name = "v".parse().expect("legal");
    view.command = Command::DropView(crate::DropView { name });
    assert_eq!(version(Entry::command(&view, b"").expect("small")), 4);
    let mut access = envelope();
    let name = "ada".parse().expect("legal");
    access.command = Command::Access(AccessChange::DropUser { name });
    assert_eq!(version(Entry::command(&access, b"").expect("small")), 5);
    let mut bucket = envelope();
    let name = "lake".parse().expect("legal");
    bucket.command = Command::Bucket(BucketChange::Drop { name });
    assert_eq!(version(Entry::command(&bucket, b"").expect("small")), 6);
    let mut over = envelope();
    let definition = crate::ViewDefinition {
        base: "t".parse().expect("legal"),
        columns: Vec::new(),
        filter: None,
    };
    let name = "v".parse().expect("legal");
    let put = crate::PutView { name, definition, hash_key: [0; 32], replaces: false };
    let dataset = DatasetKey { id: DatasetId([7; 16]), incarnation: Incarnation(3) };
    let schema_version = crate::SchemaVersion(1);
    let footing = crate::Footing { views: vec![LogIndex(4)], dataset, schema_version };
    over.command = Command::PutViewOver(crate::PutViewOver { footing, put });
    let entry = Entry::command(&over, b"").expect("small");
    assert_eq!(entry.envelope(), Ok(over));
    assert_eq!(Entry::parse(entry.as_bytes().clone()).as_ref(), Ok(&entry));
    assert_eq!(version(entry), 7);
}

#[test]
fn a_writer_version_that_an_older_binary_logged_and_refused_stays_unknown() {
    let mut options = crate::DatasetOptions::standard();
    options.recipe.writer_version = 2;
    let schema = crate::Schema { fields: Vec::new(), key_columns: Vec::new() };
    let (name, bucket) = ("t".parse().expect("a legal name"), "local".to_owned());
    let command = Command::Register(Register { name, schema, bucket, options });
    let register = Envelope { command, ..envelope() };
    let entry = Entry::command(&register, b"").expect("small");
    assert_eq!((entry.format(), entry.envelope().as_ref()), (8, Ok(&register)));
    let older = Entry::frame(EntryKind::Command, 1, entry.header(), b"").expect("small");
    let Command::Register(read) = older.envelope().expect("decodes").command else { panic!() };
    assert_eq!(read.options.recipe.fault(), Some("the writer has no such version"));
}

#[test]
fn a_part_for_a_dataset_that_its_transaction_makes_has_the_format_of_transactions() {
    let format = |incarnation| {
        let dataset = DatasetKey { id: DatasetId([7; 16]), incarnation };
        let schema_version = crate::SchemaVersion(1);
        let (upload, content) =
            (crate::UploadId(1), crate::StageContent::Rows { schema_version, rows: 1 });
        version_of(&Command::Stage(crate::Stage { dataset, upload, part: 0, content }))
    };
    assert_eq!((format(Incarnation(3)), format(Incarnation::UNMADE)), (1, 3));
}

#[test]
fn every_command_with_a_vector_or_the_lance_setting_has_format_9() {
    use crate::{Evolve, Field, FieldId, RegisterWith, Schema, Transaction};
    let dataset = DatasetKey { id: DatasetId([7; 16]), incarnation: Incarnation(3) };
    let field =
        |data_type| Field { id: FieldId(0), name: "a".to_owned(), data_type, nullable: true };
    let register = |data_type| Register {
        name: "t".parse().expect("a legal name"),
        schema: Schema { fields: vec![field(data_type)], key_columns: Vec::new() },
        bucket: "local".to_owned(),
        options: crate::DatasetOptions::standard(),
    };
    let evolve = |change| Command::Evolve(Evolve { dataset, changes: vec![change] });
    let step = |step| Command::Transaction(Transaction { steps: vec![step] });
    let formats = |data_type: DataType| {
        let commands = [
            Command::Register(register(data_type.clone())),
            step(Step::Create(register(data_type.clone()))),
            evolve(SchemaChange::Add(field(data_type.clone()))),
            evolve(SchemaChange::Widen { column: "a".to_owned(), to: data_type }),
        ];
        commands.map(|command| command.format())
    };
    assert_eq!(formats(DataType::Int8), [1, 3, 1, 1]);
    assert_eq!(formats(DataType::Vector(3)), [9; 4]);
    assert_eq!(formats(DataType::List(Box::new(field(DataType::Vector(3))))), [9; 4]);

    let set = |settings| Command::Maintenance(Maintenance::SetPolicy { dataset, settings });
    let (older, lance) = (PolicySetting::AutoCompact(true), PolicySetting::Lance(false));
    assert_eq!((set(vec![older]).format(), set(vec![older, lance]).format()), (8, 9));
    let with = RegisterWith { register: register(DataType::Int8), settings: vec![older] };
    assert_eq!(Command::RegisterWith(with.clone()).format(), 9);
    assert_eq!(step(Step::CreateWith(with)).format(), 9);
}

#[test]
fn an_entry_of_each_kind_reads_back_as_that_kind() {
    let command = Entry::command(&envelope(), b"").expect("small");
    let membership = Entry::membership(b"members").expect("small");
    let kinds = [EntryKind::Command, EntryKind::Blank, EntryKind::Membership];
    for (entry, kind) in [command, Entry::blank(), membership].into_iter().zip(kinds) {
        let parsed = Entry::parse(entry.as_bytes().clone()).expect("its own bytes");
        assert_eq!((parsed.kind(), parsed.header()), (kind, entry.header()));
    }
}

#[test]
fn a_body_as_long_as_one_may_be_is_framed() {
    let body = vec![1; BODY_BYTES_MAX as usize];
    let entry = Entry::command(&envelope(), &body).expect("the limit itself is legal");
    assert_eq!(entry.body().len(), body.len());
}

#[test]
fn a_newer_format_is_named() {
    let mut bytes = Entry::blank().as_bytes().to_vec();
    let newer = FORMAT_VERSION + 1;
    bytes[4..6].copy_from_slice(&newer.to_le_bytes());
    let expect = Error::NewerFormat { found: newer, supported: FORMAT_VERSION };
    assert_eq!(Entry::parse(Bytes::from(bytes)), Err(expect));
}

#[test]
fn a_body_over_the_limit_names_limit_and_length() {
    let body = vec![0; BODY_BYTES_MAX as usize + 1];
    let length = body.len() as u64;
    let expect = Error::TooLarge { part: "body", length, limit: u64::from(BODY_BYTES_MAX) };
    assert_eq!(Entry::command(&envelope(), &body), Err(expect));
}

#[test]
fn a_length_that_lies_inside_a_header_asks_for_no_memory() {
    // The actor's length says 2^60 bytes.
    let mut header = encode(&envelope()).expect("small");
    let actor_length_at = 1 + 8 + 8;
    header[actor_length_at..actor_length_at + 8].copy_from_slice(&(1_u64 << 60).to_le_bytes());
    let expect = Error::Frame { reason: "could not decode the header" };
    assert_eq!(decode::<Envelope>(&header), Err(expect));
}

#[test]
fn what_encodes_also_decodes_however_many_columns_a_file_has() {
    use crate::{
        Attest, AttestOutcome, Attested, ColumnStats, FieldId, FileDigest, FileId, StatValue,
    };
    let stats = |column| ColumnStats {
        field: FieldId(column),
        null_count: 0,
        min: Some(StatValue::Int(0)),
        max: Some(StatValue::Int(1)),
    };
    // A file of one gigabyte in blocks of 256 kB, of a dataset as wide as one can be.
    let digest = FileDigest {
        len_bytes: 1 << 30,
        blake3: [0; 32],
        block_bytes: 1 << 18,
        blocks: vec![0; 1 << 12],
    };
    let attested = Attested {
        digest,
        rows: 1,
        rows_hidden: 0,
        row_hash_sum: 0,
        first_index: LogIndex(1),
        last_index: LogIndex(1),
        stats: (0..2_000).map(stats).collect(),
    };
    let mut attest = envelope();
    let dataset = DatasetKey { id: DatasetId([7; 16]), incarnation: Incarnation(3) };
    let outcome = AttestOutcome::Written(Box::new(attested));
    attest.command = Command::Attest(Attest { dataset, file: FileId(1), outcome });
    let entry = Entry::command(&attest, b"").expect("it fits a header");
    assert_eq!(entry.envelope(), Ok(attest));
}

#[test]
fn a_type_that_nests_without_end_does_not_end_the_process() {
    use crate::DataType;
    let list = 18_u32.to_le_bytes();
    // A list, its element's id and the length of its name.
    let level = [&list[..], &[0; 12]].concat();
    let endless = level.repeat(HEADER_BYTES_MAX as usize / level.len());
    let expect = Error::Frame { reason: "could not decode the header" };
    assert_eq!(decode::<DataType>(&endless), Err(expect));
}

#[test]
fn an_element_takes_at_most_sixteen_times_its_encoding_so_that_what_encodes_also_decodes() {
    fn check<T: bincode::Encode>(smallest: &T) {
        let encoded = encode(smallest).expect("small").len();
        assert!(size_of::<T>() <= 16 * encoded, "{}", std::any::type_name::<T>());
    }
    let dataset = DatasetKey { id: DatasetId([7; 16]), incarnation: Incarnation(3) };
    check(&String::new());
    check(&stats(1));
    check(&crate::Field {
        id: crate::FieldId(1),
        name: String::new(),
        data_type: DataType::Int8,
        nullable: true,
    });
    check(&SchemaChange::Drop { column: String::new() });
    check(&Step::Drop(Drop { dataset }));
    let (name, source) = (String::new(), String::new());
    check(&crate::ViewColumn { name, source, redaction: None });
    check(&crate::Grant { object: crate::Object::Dataset(dataset), role: crate::Role::Reader });
}

fn stats(column: u32) -> crate::ColumnStats {
    crate::ColumnStats { field: crate::FieldId(column), null_count: 0, min: None, max: None }
}

/// Two programs that differ in one of these would take other entries, or apply them otherwise.
#[test]
fn the_limits_that_are_computed_are_pinned() {
    use crate::limits;
    let bytes = [ENTRY_BYTES_MAX, BODY_BYTES_MAX, limits::FILE_BLOCK_BYTES];
    assert_eq!(bytes, [8_388_608, 8_126_464, 262_144]);
    assert_eq!((limits::KEY_BYTES_MAX, MEMORY_BYTES_MAX), (4_096, 6_291_456));
    let times = [limits::UPLOAD_TTL_MS, limits::SESSION_TTL_MS_DEFAULT, limits::SESSION_TTL_MS_MAX];
    assert_eq!(times, [600_000, 86_400_000, 2_592_000_000]);
    let of_files = [limits::SEAL_BYTES, limits::SEAL_BYTES_MAX, limits::FILE_BYTES_MAX];
    assert_eq!(of_files, [67_108_864, 1_610_612_736, 2_147_483_648]);
    assert_eq!((limits::SEAL_ROWS, limits::COMPACT_ROWS_MAX), (4_194_304, 67_108_864));
}

#[test]
fn a_kind_of_error_has_the_name_that_clients_know() {
    let kinds = [crate::ErrorKind::InvalidArgument, crate::ErrorKind::Corrupt];
    assert_eq!(kinds.map(crate::ErrorKind::name), ["INVALID_ARGUMENT", "CORRUPT"]);
}
