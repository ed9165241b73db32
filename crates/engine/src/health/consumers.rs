//! The alarm for a consumer that is about to lose history, or has lost it.

use alluvium_state_machine::catalog::{self, ConsumerLag};
use alluvium_state_machine::record::ConsumerRecord;

use super::HealthChecker;
use super::alarm::{Alarm, AlarmKind};

const LIST_CONSUMERS: &str = "alluvium sql \"SELECT * FROM system.consumers\"";

impl HealthChecker {
    /// Returns each consumer with its lag. Metadata that cannot be read has its own alarm.
    pub(crate) fn consumer_lags(&self) -> Vec<(String, ConsumerRecord, ConsumerLag)> {
        let (view, now_ms) = (self.cx.view(), self.cx.clock.wall_ms());
        let with_lag = |(name, consumer)| {
            let lag = catalog::consumer_lag(view, &consumer, now_ms).ok()?;
            Some((name, consumer, lag))
        };
        catalog::consumers(view).unwrap_or_default().into_iter().filter_map(with_lag).collect()
    }

    pub(super) fn consumer_alarms(&self) -> Vec<Alarm> {
        let alarm = |(name, consumer, lag): (String, ConsumerRecord, ConsumerLag)| {
            let [age, hold] = [lag.age_ms / 1_000, consumer.hold_ms / 1_000];
            let message = match lag.is_expired {
                true => {
                    "changes that it has not processed have expired; create it again".to_owned()
                }
                false if consumer.hold_ms / 2 < lag.age_ms => {
                    format!("it is {age} s behind, and holds history for only {hold} s")
                }
                false => return None,
            };
            let object = match self.may_see_details() {
                true => format!("consumer {name}"),
                false => "a consumer".to_owned(),
            };
            Some(Alarm::new(AlarmKind::ConsumerLagging, object, message, LIST_CONSUMERS))
        };
        self.consumer_lags().into_iter().filter_map(alarm).collect()
    }
}
