//! Deletion vectors: the positions of a data file's deleted rows, inline or in a file of their own.
//!
//! Source: "Deletion Vectors" and "Deletion Vector Format" of the Delta protocol. Invariant: the
//! name of a vector file determines its bytes, so writing one twice changes nothing.

use alluvium_storage::layout::outside::VectorId;
use bytes::Bytes;
use roaring::{RoaringBitmap, RoaringTreemap};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

/// The first four bytes of a serialized bitmap.
const MAGIC: u32 = 1_681_511_377;
/// The first byte of a vector file.
const FILE_FORMAT: u8 = 1;
/// The reflected polynomial of CRC-32 (not CRC-32C, which our own formats use).
const CRC_POLYNOMIAL: u32 = 0xedb8_8320;

/// A serialized deletion vector.
pub(super) struct Vector {
    bitmap: Vec<u8>,
    cardinality: u64,
}

impl Vector {
    pub(super) fn new(positions: &RoaringBitmap) -> Self {
        let mut bitmap = MAGIC.to_le_bytes().to_vec();
        widen(positions).serialize_into(&mut bitmap).expect("a Vec accepts all bytes");
        Self { bitmap, cardinality: positions.len() }
    }

    pub(super) fn hash(&self) -> u64 {
        xxh3_64(&self.bitmap)
    }

    /// Returns a descriptor that contains the vector.
    pub(super) fn inline_descriptor(&self) -> Value {
        let mut padded = self.bitmap.clone();
        padded.resize(self.bitmap.len().next_multiple_of(4), 0);
        json!({
            "storageType": "i",
            "pathOrInlineDv": z85::encode(&padded),
            "sizeInBytes": self.bitmap.len(),
            "cardinality": self.cardinality,
        })
    }

    /// Returns a descriptor that refers to the vector's file.
    pub(super) fn file_descriptor(&self, id: VectorId) -> Value {
        json!({
            "storageType": "u",
            "pathOrInlineDv": format!("{}{}", VectorId::PREFIX, z85::encode(id.to_bytes())),
            "offset": 1,
            "sizeInBytes": self.bitmap.len(),
            "cardinality": self.cardinality,
        })
    }

    /// Returns the content of the vector's file.
    pub(super) fn file(&self) -> Bytes {
        let size = u32::try_from(self.bitmap.len()).expect("2^32 positions take 512 MiB");
        let checksum = crc32(&self.bitmap).to_be_bytes();
        [&[FILE_FORMAT][..], &size.to_be_bytes(), &self.bitmap, &checksum].concat().into()
    }
}

/// Returns the file that a descriptor refers to, if it is not inline.
pub(super) fn file_id(descriptor: &Value) -> Option<VectorId> {
    let path =
        descriptor["pathOrInlineDv"].as_str().filter(|_| descriptor["storageType"] == "u")?;
    let bytes = z85::decode(path.strip_prefix(VectorId::PREFIX)?).ok()?;
    Some(VectorId::from_bytes(bytes.try_into().ok()?))
}

/// Returns the positions of a vector, given its file unless it is inline; `None` if it is corrupt.
pub(super) fn decode(descriptor: &Value, file: Option<&[u8]>) -> Option<RoaringTreemap> {
    let size = usize::try_from(descriptor["sizeInBytes"].as_u64()?).ok()?;
    let inline;
    let bitmap = match file {
        Some(file) => {
            let (length, rest) = file.strip_prefix(&[FILE_FORMAT])?.split_first_chunk()?;
            let (bitmap, checksum) = rest.split_last_chunk()?;
            let is_intact = descriptor["offset"] == 1
                && bitmap.len() == size
                && u64::from(u32::from_be_bytes(*length)) == size as u64
                && u32::from_be_bytes(*checksum) == crc32(bitmap);
            is_intact.then_some(bitmap)?
        }
        None if descriptor["storageType"] == "i" => {
            inline = z85::decode(descriptor["pathOrInlineDv"].as_str()?).ok()?;
            inline.get(..size)?
        }
        None => return None,
    };
    let positions = RoaringTreemap::deserialize_from(bitmap.strip_prefix(&MAGIC.to_le_bytes())?);
    positions.ok().filter(|positions| descriptor["cardinality"] == positions.len())
}

/// Returns positions as the 64-bit bitmap that the protocol uses.
pub(super) fn widen(positions: &RoaringBitmap) -> RoaringTreemap {
    positions.iter().map(u64::from).collect()
}

fn crc32(bytes: &[u8]) -> u32 {
    let shift = |crc: u32, _| if crc & 1 == 1 { (crc >> 1) ^ CRC_POLYNOMIAL } else { crc >> 1 };
    let table: Vec<u32> = (0..256).map(|byte| (0..8).fold(byte, shift)).collect();
    let step = |crc: u32, byte: &u8| table[usize::from(crc.to_le_bytes()[0] ^ byte)] ^ (crc >> 8);
    !bytes.iter().fold(u32::MAX, step)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_vector_is_the_protocol_s_bitmap_in_base_85() {
        let vector = Vector::new(&RoaringBitmap::from_iter([1_u32]));
        // Derived from the protocol's text, and read back by three readers of Delta Lake.
        let expected = json!({
            "storageType": "i",
            "pathOrInlineDv": "^Bg9^0rr910000000000iXQKl0rr91000005c8Xg0rr91",
            "sizeInBytes": 34,
            "cardinality": 1,
        });
        assert_eq!(vector.inline_descriptor(), expected);
        assert_eq!(decode(&expected, None), Some(RoaringTreemap::from_iter([1_u64])));
    }

    #[test]
    fn the_checksum_is_standard_crc_32() {
        assert_eq!(crc32(b"123456789"), 0xcbf4_3926);
    }

    #[test]
    fn a_vector_file_is_named_as_in_the_protocol_and_every_changed_byte_is_detected() {
        let id = VectorId::from_bytes(0xd2c6_39aa_8816_431a_aaf6_d3fe_2512_ff61_u128.to_be_bytes());
        let positions = RoaringBitmap::from_iter([3_u32, 4, 70_000]);
        let vector = Vector::new(&positions);
        let (descriptor, file) = (vector.file_descriptor(id), vector.file());
        assert_eq!(descriptor["pathOrInlineDv"], "dv^-aqEH.-t@S}K{vb[*k^");
        assert_eq!(file_id(&descriptor), Some(id));
        assert_eq!(decode(&descriptor, Some(&file)), Some(widen(&positions)));
        for at in 0..file.len() {
            let mut changed = file.to_vec();
            changed[at] ^= 1;
            assert_eq!(decode(&descriptor, Some(&changed)), None, "byte {at}");
            assert_eq!(decode(&descriptor, Some(&file[..at])), None, "{at} bytes");
        }
    }
}
