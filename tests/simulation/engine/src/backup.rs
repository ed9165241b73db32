//! What `health/` names of backups. No simulated node has a schedule.

use std::time::Duration;

use alluvium_types::BucketPlace;

use crate::context::Context;
use crate::error::Error;

pub(crate) struct Schedule {
    pub(crate) place: BucketPlace,
    pub(crate) every: Duration,
}

pub(crate) async fn newest_time_ms(
    _cx: &Context,
    _place: &BucketPlace,
) -> Result<Option<u64>, Error> {
    Ok(None)
}
