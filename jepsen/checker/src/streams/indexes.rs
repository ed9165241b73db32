//! A stream table in the order of the Raft log: positions follow the indexes of the appends, and a
//! read at an index ends with the last append up to that index.

use super::log::{Log, subject};
use crate::verdict::{Anomaly, Evidence};

pub(super) fn evidence(log: &Log<'_>) -> Vec<Evidence> {
    let (mut found, mut previous) = (Vec::new(), None);
    for (position, entry) in &log.entries {
        let value = entry.event.value;
        let Some(append) = log.appends.get(&value).map(|it| it.operation) else { continue };
        let Some((_, index)) = append.answer() else { continue };
        if let Some((higher, other)) = previous.replace((index, append.id))
            && index < higher
        {
            let detail =
                format!("position {position} has index {}, a lower one has {}", index.0, higher.0);
            let operations = [other, append.id];
            found.push(Evidence::new(Anomaly::WrongAtIndex, subject(value), operations, detail));
        }
        for read in &log.reads {
            let Some((_, at)) = read.operation.answer() else { continue };
            let verb = match index <= at {
                true if log.is_absent(value, read) => "misses",
                false if read.events.contains(&entry.event) => "has",
                true | false => continue,
            };
            let detail = format!("it has index {}, and a read at {} {verb} it", index.0, at.0);
            let operations = [append.id, read.operation.id];
            found.push(Evidence::new(Anomaly::WrongAtIndex, subject(value), operations, detail));
        }
    }
    found
}
