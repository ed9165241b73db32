//! Injected bugs that prove the tests find them, where they take more than one line.
//!
//! While its bug is disabled, each function behaves as the correct code does.

use alluvium_stdx::plant::is_awake;
use alluvium_types::Field;

use crate::Table;

/// Says whether a store that takes a snapshot leaves a table out.
#[doc(hidden)]
#[must_use]
pub fn is_lost_on_install(table: Table) -> bool {
    let is_session = matches!(table, Table::Session | Table::SessionResult | Table::ResultPage);
    is_session && is_awake("session-table-not-in-snapshot")
        || table == Table::Tombstone && is_awake("lost-tombstone-on-install")
}

/// Returns columns in the order in which they are numbered.
pub(crate) fn in_order(fields: &mut [Field]) -> Vec<&mut Field> {
    if is_awake("hash-order-in-apply") {
        #[expect(clippy::disallowed_types, reason = "its order is the bug")]
        type Shuffled<'f> = std::collections::HashMap<String, &'f mut Field>;
        let named = fields.iter_mut().map(|field| (field.name.clone(), field));
        return named.collect::<Shuffled<'_>>().into_values().collect();
    }
    fields.iter_mut().collect()
}
