//! Completion of keywords, and of the names of tables, views and columns.

use std::collections::BTreeSet;
use std::time::Duration;

use arrow::array::AsArray as _;
use reedline::{
    ColumnarMenu, Completer, CompletionResult, Emacs, KeyCode, KeyModifiers, MenuBuilder as _,
    Reedline, ReedlineEvent, ReedlineMenu, Span, Suggestion, default_emacs_keybindings,
};
use tokio::sync::watch;

use crate::backend::{Backend, ReadPoint};

const MENU: &str = "completion";
const KEYWORDS: &str = "alter analyze begin between branch case column commit conflict count \
    create default delete distinct drop except exists explain from grant group having index \
    insert intersect into join left limit merge null offset order partition primary rename \
    returning revoke rollback savepoint schema select table truncate union update using values \
    view where with";
const NAMES: &str = "SELECT table_schema, table_name, column_name FROM information_schema.columns \
    WHERE table_schema NOT IN ('pg_catalog', 'information_schema') LIMIT 100000";
/// How long the prompt waits for the names.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Names {
    known: watch::Sender<BTreeSet<String>>,
    are_fresh: bool,
}

struct Words(watch::Receiver<BTreeSet<String>>);

impl Names {
    pub(super) fn install(&self, editor: Reedline) -> Reedline {
        let mut keys = default_emacs_keybindings();
        let open = ReedlineEvent::UntilFound(vec![
            ReedlineEvent::Menu(MENU.to_owned()),
            ReedlineEvent::MenuNext,
        ]);
        keys.add_binding(KeyModifiers::NONE, KeyCode::Tab, open);
        editor
            .with_completer(Box::new(Words(self.known.subscribe())))
            .with_menu(ReedlineMenu::EngineCompleter(Box::new(
                ColumnarMenu::default().with_name(MENU),
            )))
            .with_quick_completions(true)
            .with_partial_completions(true)
            .with_edit_mode(Box::new(Emacs::new(keys)))
            // A pasted tab must not complete.
            .use_bracketed_paste(true)
    }

    /// Notes a statement that may change the names.
    pub(super) fn note(&mut self, statement: &str) {
        let text = statement.to_ascii_lowercase();
        self.are_fresh &=
            !["create ", "alter ", "drop ", "commit"].iter().any(|it| text.contains(it));
    }

    /// Keeps the former names if the new ones cannot be read.
    pub(super) async fn refresh(&mut self, backend: &Backend) {
        if std::mem::replace(&mut self.are_fresh, true) {
            return;
        }
        let read = async {
            backend.sql(NAMES, ReadPoint { as_of: None, is_local: true }).await?.collect().await
        };
        let Ok(Ok(batches)) = tokio::time::timeout(REFRESH_TIMEOUT, Box::pin(read)).await else {
            return;
        };
        let mut names = BTreeSet::new();
        for batch in batches {
            let [Some(schemas), Some(tables), Some(columns)] =
                [0, 1, 2].map(|nth| batch.column(nth).as_string_opt::<i32>())
            else {
                return;
            };
            for row in 0..batch.num_rows() {
                let [schema, table, column] =
                    [schemas, tables, columns].map(|it| quoted(it.value(row)));
                names.extend([
                    column,
                    if schema == "public" { table } else { format!("{schema}.{table}") },
                ]);
            }
        }
        names.retain(|it| !it.contains(char::is_control));
        self.known.send_replace(names);
    }
}

fn quoted(name: &str) -> String {
    let is_plain = name.chars().all(|it| matches!(it, 'a'..='z' | '0'..='9' | '_'))
        && !name.starts_with(|it: char| it.is_ascii_digit());
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

impl Completer for Words {
    fn complete(&mut self, line: &str, end: usize) -> CompletionResult {
        let word = line[..end]
            .rsplit(|it: char| !it.is_alphanumeric() && !"_.\"".contains(it))
            .next()
            .unwrap_or("");
        let (known, fold) = (self.0.borrow(), |text: &str| text.replace('"', "").to_lowercase());
        let matching = |typed: &str| -> Vec<Suggestion> {
            let is_upper = typed.starts_with(char::is_uppercase);
            let keywords = KEYWORDS
                .split(' ')
                .map(|it| if is_upper { it.to_uppercase() } else { it.to_owned() });
            let (span, start) = (Span::new(end - typed.len(), end), fold(typed));
            let found: BTreeSet<String> = known
                .iter()
                .cloned()
                .chain(keywords)
                .filter(|it| fold(it).starts_with(&start))
                .collect();
            found
                .into_iter()
                .map(|value| Suggestion { value, span, ..Suggestion::default() })
                .collect()
        };
        CompletionResult::fresh(match (matching(word), word.rsplit_once('.')) {
            // A column after an alias.
            (none, Some((_, last))) if none.is_empty() => matching(last),
            (found, _) => found,
        })
    }
}
