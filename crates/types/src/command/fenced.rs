//! A command that takes effect only while its connection has its advisory locks (ADR 0106).

use bincode::de::Decoder;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};

use super::Command;
use crate::Maintenance;
use crate::codec::LEVEL_BYTES;

/// A command of a connection that has advisory locks. It needs entry format 15.
#[derive(Debug, Clone, PartialEq, Eq, Encode)]
pub struct Fenced {
    /// The [`crate::AdvisoryLocks::holder`]. The command is rejected if it has no lease.
    pub holder: u128,
    /// The command, which is not fenced itself. It has the body of the entry.
    pub command: Box<Command>,
}

impl<Context> Decode<Context> for Fenced {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        // Bounds the recursion, which comes before the check below.
        const CLAIM_BYTES: usize = 16 * LEVEL_BYTES;
        decoder.claim_bytes_read(CLAIM_BYTES)?;
        let fenced = Self { holder: Decode::decode(decoder)?, command: Decode::decode(decoder)? };
        decoder.unclaim_bytes_read(CLAIM_BYTES);
        match fenced.command.fence().is_some() {
            true => Err(DecodeError::Other("a fenced command is fenced again")),
            false => Ok(fenced),
        }
    }
}

bincode::impl_borrow_decode!(Fenced);

impl Command {
    /// Returns this command with the fence of a holder of advisory locks.
    #[must_use]
    pub fn fenced_by(self, holder: u128) -> Self {
        Self::Maintenance(Maintenance::Fenced(Fenced { holder, command: Box::new(self) }))
    }

    /// Returns its fence, if it has one.
    #[must_use]
    pub fn fence(&self) -> Option<&Fenced> {
        if let Self::Maintenance(Maintenance::Fenced(fenced)) = self { Some(fenced) } else { None }
    }

    /// Returns the command without its fence.
    #[must_use]
    pub fn unfenced(&self) -> &Self {
        self.fence().map_or(self, |fenced| &fenced.command)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Checkpoint, codec};

    #[test]
    fn one_fence_decodes_and_nested_ones_do_not() {
        let fenced = Command::Checkpoint(Checkpoint::Point).fenced_by(7);
        let bytes = codec::encode(&fenced).expect("it is small");
        assert_eq!(codec::decode::<Command>(&bytes), Ok(fenced));
        // Two variants and the holder.
        let fence = &bytes[..24];
        for more in [1, 8_000] {
            let nested = [fence.repeat(more), bytes.clone()].concat();
            codec::decode::<Command>(&nested).expect_err("it is nested");
        }
    }
}
