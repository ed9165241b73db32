//! Everything that fixes a data file's bytes, besides its rows.

use bincode::{Decode, Encode};

/// How rows become file bytes. Two replicas with the same rows and recipe write the same bytes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Recipe {
    /// The version of the writer's own choices (encodings, page sizes, footer).
    pub writer_version: u16,
    /// The compression of pages.
    pub codec: Codec,
    /// Rows of a row group.
    pub row_group_rows: u32,
}

/// The compression of data pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Codec {
    /// None.
    Uncompressed,
    /// Snappy.
    Snappy,
    /// Zstandard at a level from 1 to 22.
    Zstd {
        /// The level.
        level: u8,
    },
    /// LZ4, raw block format.
    Lz4Raw,
}

/// The fewest rows that a row group may be given.
const ROW_GROUP_ROWS_MIN: u32 = 1_024;
/// The most rows that a row group may be given.
const ROW_GROUP_ROWS_MAX: u32 = 16 * 1024 * 1024;
/// The newest version of the writer's choices.
const WRITER_VERSION_MAX: u16 = 5;

impl Recipe {
    /// As a writer version in the options of a new dataset: the newest that every member has. The
    /// node replaces it before the command is logged.
    pub const NEWEST_WRITER: u16 = 0;

    /// Returns the newest writer version of an entry format.
    #[must_use]
    pub fn newest_writer_of(format: u16) -> u16 {
        match format {
            ..8 => 1,
            8 | 9 => 2,
            10 => 3,
            11..=13 => 4,
            _ => WRITER_VERSION_MAX,
        }
    }

    /// Says what is wrong with the recipe: a file by it could never be written.
    #[must_use]
    pub fn fault(&self) -> Option<&'static str> {
        if !(1..=WRITER_VERSION_MAX).contains(&self.writer_version) {
            return Some("the writer has no such version");
        }
        if !(ROW_GROUP_ROWS_MIN..=ROW_GROUP_ROWS_MAX).contains(&self.row_group_rows) {
            return Some("a row group has between 1,024 and 16,777,216 rows");
        }
        match self.codec {
            Codec::Zstd { level } if !(1..=22).contains(&level) => {
                Some("a Zstandard level is between 1 and 22")
            }
            Codec::Zstd { .. } | Codec::Uncompressed | Codec::Snappy | Codec::Lz4Raw => None,
        }
    }

    /// The default codec and row group size, with the writer version that every release has.
    #[must_use]
    pub fn standard() -> Self {
        Self { writer_version: 1, codec: Codec::Zstd { level: 1 }, row_group_rows: 262_144 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recipe_by_which_no_file_can_be_written_is_refused() {
        let fault = |change: fn(&mut Recipe)| {
            let mut recipe = Recipe::standard();
            change(&mut recipe);
            recipe.fault()
        };
        assert_eq!(fault(|_| {}), None);
        assert_eq!(fault(|recipe| recipe.row_group_rows = 1_024), None);
        assert_eq!(fault(|recipe| recipe.row_group_rows = 16_777_216), None);
        let rows = Some("a row group has between 1,024 and 16,777,216 rows");
        assert_eq!(fault(|recipe| recipe.row_group_rows = 1_023), rows);
        assert_eq!(fault(|recipe| recipe.row_group_rows = 16_777_217), rows);
        for codec in [Codec::Uncompressed, Codec::Snappy, Codec::Lz4Raw] {
            assert_eq!(Recipe { codec, ..Recipe::standard() }.fault(), None);
        }
        assert_eq!(fault(|recipe| recipe.codec = Codec::Zstd { level: 22 }), None);
        let level = Some("a Zstandard level is between 1 and 22");
        assert_eq!(fault(|recipe| recipe.codec = Codec::Zstd { level: 0 }), level);
        assert_eq!(fault(|recipe| recipe.codec = Codec::Zstd { level: 23 }), level);
        let version = Some("the writer has no such version");
        assert_eq!(fault(|recipe| recipe.writer_version = 5), None);
        assert_eq!(fault(|recipe| recipe.writer_version = 6), version);
        assert_eq!(fault(|recipe| recipe.writer_version = Recipe::NEWEST_WRITER), version);
    }
}
