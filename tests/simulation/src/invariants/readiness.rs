//! INV-R39: while a fault lasts, a member reports that it is ready if it serves, and only then.

use std::collections::BTreeMap;

use super::progress::Service;
use super::{Violation, hold};

/// Checks what the members reported against what they did.
pub(crate) fn check_readiness(
    majorities: &[Vec<u64>],
    services: &BTreeMap<u64, Service>,
) -> Result<(), Violation> {
    for (id, service) in services {
        hold("INV-R39", service.was_unready || 0 < service.served, || {
            format!("node {id} was always ready, and served nothing: {service:?}")
        })?;
        hold("INV-R39", service.served < service.requests || service.unready.is_empty(), || {
            format!("node {id} served every request, and is not ready: {service:?}")
        })?;
    }
    for majority in majorities {
        let is_ready = |id: &u64| services.get(id).is_some_and(|it| it.unready.is_empty());
        hold("INV-R39", majority.iter().any(is_ready), || {
            format!("no member of the healthy majority {majority:?} is ready: {services:?}")
        })?;
    }
    Ok(())
}
