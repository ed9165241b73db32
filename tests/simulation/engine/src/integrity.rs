//! What `health/` names of the detection of corruption, which the simulator does not run.

pub(crate) mod findings {
    use alluvium_types::{DatasetKey, FileId};

    use crate::error::Error;

    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub(crate) enum Corrupt {
        Log,
        Snapshots,
        Metadata,
        DeltaLog,
        LanceTable(DatasetKey),
        File(DatasetKey, FileId),
        Table(DatasetKey),
    }

    impl Corrupt {
        pub(crate) fn dataset(self) -> Option<DatasetKey> {
            None
        }
    }

    #[derive(Debug, Default)]
    pub(crate) struct Integrity {
        pub(crate) findings: Findings,
        pub(crate) scrub: Scrub,
    }

    impl Integrity {
        pub(crate) fn lost_rows(&self) -> Result<Vec<String>, Error> {
            Ok(Vec::new())
        }
    }

    #[derive(Debug, Default)]
    pub(crate) struct Findings;

    impl Findings {
        pub(crate) fn list(&self) -> Vec<(Corrupt, String)> {
            Vec::new()
        }
    }

    #[derive(Debug, Default, Clone)]
    pub(crate) struct Scrub {
        pub(crate) passes: u64,
        pub(crate) damage: Vec<String>,
    }

    impl Scrub {
        pub(crate) fn state(&self) -> Self {
            self.clone()
        }
    }
}
