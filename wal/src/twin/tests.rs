//! The twin of the slot that must not be forgotten.

use super::*;
use crate::core::Wal;
use crate::inspect::inspect;
use crate::operation::{Operation, Options};
use crate::sim::{Faults, SimDisk};

const OWNER: Owner = Owner { cluster: 9, node: 1 };

fn golden() -> Twin {
    Twin { owner: OWNER, generation: 7, opens: 3, value: Some(Bytes::from_static(b"vote")) }
}

#[test]
fn the_bytes_of_a_place_are_pinned_and_every_flipped_bit_is_noticed() {
    let bytes = golden().encode();
    assert_eq!(bytes, *include_bytes!("../../../tests/testdata/wal/slot-twin-v1.bin"));
    assert_eq!(Twin::decode(&bytes), Some(golden()));
    for bit in 0..PLACE_LEN * 8 {
        let mut flipped = bytes;
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(Twin::decode(&flipped), None, "bit {bit}");
    }
}

#[test]
fn a_value_that_has_no_room_is_not_kept_and_not_taken_for_another() {
    let long = Twin { value: Some(Bytes::from(vec![1; 4_037])), ..golden() };
    assert_eq!(Twin::decode(&long.encode()), Some(Twin { value: None, ..golden() }));
    let longest = Twin { value: Some(Bytes::from(vec![1; 4_036])), ..golden() };
    assert_eq!(Twin::decode(&longest.encode()), Some(longest));
}

fn set(wal: &mut Wal, stream: u32, slot: u16, value: &'static [u8]) -> bool {
    let value = Bytes::from_static(value);
    wal.commit(vec![Operation::Slot { stream: StreamId(stream), slot, value }]).is_ok()
}

fn open(disk: &SimDisk) -> Wal {
    disk.kill();
    let mut options = Options::new(OWNER);
    options.segment_bytes = crate::limits::SEGMENT_BYTES_MIN;
    Wal::open(Arc::new(disk.clone()), options).expect("opens").0
}

fn kept(disk: &SimDisk) -> Option<(u64, Option<Bytes>)> {
    let inspection = inspect(Arc::new(disk.clone()), OWNER).expect("readable");
    inspection.twin().map(|twin| (twin.opens, twin.value.clone()))
}

#[test]
fn whatever_was_acknowledged_last_is_kept_and_other_slots_are_not() {
    let disk = SimDisk::new(1);
    let mut wal = open(&disk);
    assert!(set(&mut wal, 0, 1, b"hint") && set(&mut wal, 1, 0, b"other"));
    assert_eq!(kept(&disk), None);
    for value in [b"one", b"two", b"six"] {
        assert!(set(&mut wal, 0, 0, value));
        assert_eq!(kept(&disk), Some((1, Some(Bytes::from_static(value)))));
    }
    assert!(set(&mut wal, 0, 1, b"later hint"));
    drop(wal);
    // An opening says it again, also where a program that knows nothing of the file had the log.
    disk.erase(TWIN_NAME);
    drop(open(&disk));
    assert_eq!(kept(&disk), Some((2, Some(Bytes::from_static(b"six")))));
}

#[test]
fn with_one_damaged_place_nothing_is_said() {
    let disk = SimDisk::new(1);
    let mut wal = open(&disk);
    assert!(set(&mut wal, 0, 0, b"one") && set(&mut wal, 0, 0, b"two"));
    drop(wal);
    let whole = disk.content(TWIN_NAME).expect("it is there");
    for place in 0..2 {
        disk.put(TWIN_NAME, &whole);
        disk.flip_bit(TWIN_NAME, (place * 4096 + 60) * 8);
        assert_eq!(kept(&disk), None, "place {place}");
        // An old place where the newer one belongs is whole, and no answer.
        let mut astray = whole.clone();
        let (from, to) = if place == 0 { (0, 4096) } else { (4096, 0) };
        astray.copy_within(from..from + 4096, to);
        disk.put(TWIN_NAME, &astray);
        assert_eq!(kept(&disk), None, "from {from}");
    }
    // The log is whole, and so it mends the file.
    drop(open(&disk));
    assert_eq!(kept(&disk), Some((2, Some(Bytes::from_static(b"two")))));
}

#[test]
fn no_power_cut_leaves_an_older_value_than_the_acknowledged_one() {
    for seed in 0..200 {
        let disk = SimDisk::new(seed);
        let mut wal = open(&disk);
        let crash_at = Some(disk.operations() + 1 + seed % 20);
        disk.set_faults(Faults { crash_at, ..Faults::default() });
        let values: [&[u8]; 6] = [b"a", b"b", b"c", b"d", b"e", b"f"];
        let acknowledged = values.iter().take_while(|value| set(&mut wal, 0, 0, value)).count();
        drop(wal);
        disk.crash();
        let Some((_, value)) = kept(&disk) else { continue };
        let found = values.iter().position(|known| value.as_deref() == Some(*known));
        let found = found.expect("one of them") + 1;
        assert!(acknowledged <= found, "seed {seed}: {acknowledged} were told, {found} is kept");
    }
}

#[test]
fn places_that_do_not_follow_each_other_say_nothing() {
    let said = |generations: [u64; 2], opens: [u64; 2]| {
        let disk = SimDisk::new(1);
        let place =
            |at: usize| Twin { generation: generations[at], opens: opens[at], ..golden() }.encode();
        disk.put(TWIN_NAME, &[place(0), place(1)].concat());
        read(&disk, OWNER).map(|twin| twin.generation)
    };
    assert_eq!([said([6, 7], [3, 3]), said([8, 7], [3, 3])], [Some(7), Some(8)]);
    assert_eq!([said([6, 9], [3, 3]), said([6, 7], [2, 3])], [None, None]);
}
