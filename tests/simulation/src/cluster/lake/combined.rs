//! Combined appends (ADR 0053), which race with the retries of their shares.

use std::time::Duration;

use alluvium_simulated_engine::{Caller, Error, SimulatedReplica};
use alluvium_simulated_rows::Row;
use alluvium_simulated_runtime::time;
use alluvium_state_machine::payload_hash;
use alluvium_types::{
    Append, Command, KeyedWrite, OpenSession, Outcome, Register, RowSource, RowWrite,
    SchemaVersion, Sequence, SessionRef, Share,
};

use super::errands::WRITER;

/// Appends rows with the numbers from `first` on. With `is_overtaken`, the retry of one share comes
/// before the combined entry.
pub(super) async fn append(
    node: SimulatedReplica,
    table: Register,
    first: u64,
    pause: Duration,
    is_overtaken: bool,
) -> Result<(), Error> {
    let caller = Caller::named("user");
    let registered = node.propose(&caller, Command::Register(table), &[]).await?;
    let opened =
        node.propose(&caller, Command::OpenSession(OpenSession { ttl_ms: 0 }), &[]).await?;
    let (Outcome::Registered { dataset, .. }, Outcome::SessionOpened { session: id }) =
        (registered.outcome, opened.outcome)
    else {
        unreachable!("both were accepted")
    };
    let source = RowSource::Inline { rows: 1, rows_bytes: 64 };
    let write = RowWrite::Append(Append { dataset, schema_version: SchemaVersion(1), source });
    // A simulated body has one row, which stands for those of all shares.
    let body =
        |nth: u64| Row { client: WRITER, number: first + nth, key: first + nth }.to_bytes(64);
    let share = |nth| Share {
        session: SessionRef { id, sequence: Sequence(nth) },
        payload_hash: payload_hash(&write.command(), &body(nth)),
        rows: 1,
    };
    let combined = KeyedWrite {
        write: write.clone(),
        unchanged: Vec::new(),
        written: Vec::new(),
        shares: vec![share(1), share(2)],
    };
    for nth in if is_overtaken { [2, 0, 1] } else { [0, 1, 2] } {
        let (session, command) = match nth {
            0 => (None, Command::Keyed(combined.clone())),
            _ => (Some((id, Sequence(nth))), write.command()),
        };
        drop(node.propose(&Caller { session, ..caller.clone() }, command, &body(nth)).await);
        time::sleep(pause).await;
    }
    Ok(())
}
