//! What a command says of itself.

use super::*;
use crate::{DatasetId, Incarnation};

#[test]
fn a_command_names_the_dataset_that_it_changes_and_its_kind() {
    let dataset = DatasetKey { id: DatasetId([7; 16]), incarnation: Incarnation(3) };
    let name = "v".parse().expect("legal");
    let cases = [
        (Command::Seal(Seal { dataset }), Some(dataset), "seal"),
        (Command::Drop(Drop { dataset }), Some(dataset), "drop"),
        (Command::OpenSession(OpenSession { ttl_ms: 1 }), None, "open_session"),
        (Command::DropView(DropView { name }), None, "drop_view"),
    ];
    for (command, names, kind) in cases {
        assert_eq!((command.dataset(), command.kind().name()), (names, kind));
    }
}
