//! The transactions of large writes. Their tables have no tombstones, and no row twice.

use alluvium_types::{Append, FileId, RowSource, Step};

use super::Model;

impl Model {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the simulator's other steps change no rows"
    )]
    pub(super) fn commit(&mut self, index: u64, steps: &[Step]) {
        self.transactions += 1;
        for step in steps {
            match step {
                Step::Append(append) | Step::Adopt(append) => self.add(index, append),
                Step::RemoveFiles(dataset, files) => {
                    let spans = &mut self.datasets.entry(*dataset).or_default().spans;
                    for (_, row) in files.iter().flat_map(|file| &self.files[&(*dataset, *file)]) {
                        spans.get_mut(row).expect("a transaction has added it").end = index;
                    }
                }
                _ => {}
            }
        }
    }

    /// A row has the index of its file if that was attested in time, and else that of the commit.
    fn add(&mut self, index: u64, &Append { dataset, source, .. }: &Append) {
        let RowSource::Staged { upload, .. } = source else { unreachable!("a step has no body") };
        for row in
            self.staged.remove(&(dataset, upload)).expect("its parts come first").into_values()
        {
            let mut files = self.files.range((dataset, FileId(0))..(dataset, FileId(index)));
            let file = files.find(|((_, file), rows)| {
                rows.iter().any(|it| it.1 == row) && self.file(dataset, *file).is_some()
            });
            let (file, history) =
                (file.map(|((_, file), _)| file.0), self.datasets.entry(dataset).or_default());
            history.shared.extend(file);
            history.spans.insert(row.clone(), index..u64::MAX);
            history.rows.push((file.unwrap_or(index), row));
        }
    }
}
