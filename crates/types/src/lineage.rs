//! Where loaded rows came from, and which of their columns look personal. Entry format 11.

use bincode::{Decode, Encode};

use crate::FieldId;

/// The origin of the rows of one load or import.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Origin {
    /// How they were read.
    pub kind: OriginKind,
    /// The files, or the database with the table or query. It never has a password.
    pub source: String,
    /// The position in the database's log, if it has one.
    pub position: Option<String>,
    /// The number of rows.
    pub rows: u64,
    /// The columns that look like personal data.
    pub personal: Vec<(FieldId, PersonalKind)>,
}

/// How rows were read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum OriginKind {
    /// From files.
    Load,
    /// From one snapshot of a database.
    Import,
    /// From the changes of a database since a snapshot.
    Follow,
}

/// A kind of personal data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum PersonalKind {
    /// A person's name.
    Name,
    /// An e-mail address.
    Email,
    /// A telephone number.
    Phone,
    /// The number of a payment card.
    CardNumber,
}

impl OriginKind {
    /// Returns the name that `system.lineage` shows.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Load => "load",
            Self::Import => "import",
            Self::Follow => "follow",
        }
    }
}

impl PersonalKind {
    /// Returns the name that `system.personal_data` shows.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Name => "name",
            Self::Email => "email",
            Self::Phone => "phone",
            Self::CardNumber => "card_number",
        }
    }
}
