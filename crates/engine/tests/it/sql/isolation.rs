//! Seeded interleavings of two to four connections, checked against a model.
//!
//! A row of the model is a group of rows of the table. With large groups, a statement on three of
//! them rewrites files.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use alluvium_engine::{Caller, Error, Isolation, Node, Savepoint, SqlOptions, Transaction};
use alluvium_stdx::Prng;
use alluvium_types::{ErrorKind, LogIndex};

use super::{create_with_small_files, numbers, numbers_of, open, run};

type State = BTreeMap<i64, i64>;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Read,
    Insert,
    Update,
    UpdateFrom,
    Delete,
    DeleteIn,
    Upsert,
    AddOrInsert,
    InsertIfAbsent,
    Merge,
    Truncate,
}

/// A statement on some groups, with a number that no other has.
#[derive(Debug, Clone)]
struct Statement(Kind, Range<i64>, i64);

#[derive(Debug, PartialEq)]
enum Outcome {
    Read(State),
    Changed(usize),
}

impl Statement {
    fn sql(&self, copies: i64) -> String {
        let Self(kind, Range { start, end }, n) = self;
        let groups = format!("generate_series({start}, {}) AS a (g)", end - 1);
        let width = if copies == 1 { 0 } else { 3_900 };
        let rows = format!(
            "SELECT g, c::text || repeat('.', {width}) AS pad, {n} AS n FROM {groups}, generate_series(1, {copies}) AS b (c)"
        );
        let which = match (copies, end - start) {
            (1, 1) => format!("g = {start} AND pad = '1'"),
            _ => format!("g >= {start} AND g < {end}"),
        };
        let on_conflict = format!("INSERT INTO t {rows} WHERE true ON CONFLICT (g, pad) DO");
        match kind {
            Kind::Read => {
                format!("SELECT g, n, count(*) FROM t WHERE {which} GROUP BY 1, 2 ORDER BY 1")
            }
            Kind::Insert => format!("INSERT INTO t {rows}"),
            Kind::Update => format!("UPDATE t SET n = n + {n} WHERE {which}"),
            Kind::UpdateFrom => format!(
                "UPDATE t SET n = n + {n} FROM {groups}, (VALUES (1), (2)) AS twice WHERE t.g = a.g"
            ),
            Kind::Delete => format!("DELETE FROM t WHERE {which}"),
            Kind::DeleteIn => format!("DELETE FROM t WHERE g IN (SELECT g FROM {groups})"),
            Kind::Upsert => format!("{on_conflict} UPDATE SET n = excluded.n"),
            Kind::AddOrInsert => format!("{on_conflict} UPDATE SET n = t.n + excluded.n"),
            Kind::InsertIfAbsent => format!("{on_conflict} NOTHING"),
            Kind::Merge => format!(
                "MERGE INTO t USING ({rows}) AS s ON t.g = s.g AND t.pad = s.pad \
                 WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (s.g, s.pad, s.n)"
            ),
            Kind::Truncate => "TRUNCATE t".to_owned(),
        }
    }

    fn apply(&self, state: &mut State) -> Outcome {
        let (Self(kind, groups, n), before) = (self.clone(), state.clone());
        for g in groups.clone() {
            let old = state.remove(&g);
            let new = match kind {
                Kind::Read => old,
                Kind::Insert | Kind::Upsert => Some(n),
                Kind::Update | Kind::UpdateFrom => old.map(|it| it + n),
                Kind::Delete | Kind::DeleteIn | Kind::Truncate => None,
                Kind::AddOrInsert => Some(old.unwrap_or(0) + n),
                Kind::InsertIfAbsent => old.or(Some(n)),
                Kind::Merge => old.xor(Some(n)),
            };
            state.extend(new.map(|it| (g, it)));
        }
        state.retain(|_, _| kind != Kind::Truncate);
        match kind == Kind::Read {
            true => Outcome::Read(before.into_iter().filter(|it| groups.contains(&it.0)).collect()),
            false => Outcome::Changed(changed(&before, state).len()),
        }
    }
}

fn changed(before: &State, after: &State) -> BTreeSet<i64> {
    before.keys().chain(after.keys()).copied().filter(|g| before.get(g) != after.get(g)).collect()
}

struct Connection {
    transaction: Transaction,
    snapshot: State,
    /// The number of commits in the snapshot.
    commits: usize,
    statements: Vec<Statement>,
    savepoint: Option<(Savepoint, usize)>,
}

/// Runs statements on a state. Returns the state after them, and their results.
fn replay(statements: &[Statement], state: &State) -> (State, Vec<Outcome>) {
    let mut state = state.clone();
    let results = statements.iter().map(|it| it.apply(&mut state)).collect();
    (state, results)
}

struct Trial {
    node: Node,
    prng: Prng,
    key: &'static str,
    copies: i64,
    state: State,
    /// The groups that each commit has changed.
    commits: Vec<BTreeSet<i64>>,
    number: i64,
    trace: Vec<String>,
}

impl Trial {
    fn below(&mut self, bound: u64) -> i64 {
        self.prng.below(bound).cast_signed()
    }

    fn statement(&mut self, seen: &State) -> Statement {
        use Kind::*;
        let kinds = [
            Read,
            Read,
            Insert,
            Update,
            Update,
            UpdateFrom,
            Delete,
            DeleteIn,
            Upsert,
            Upsert,
            AddOrInsert,
            InsertIfAbsent,
            Merge,
        ];
        let kind = *self
            .prng
            .pick(&kinds[..if self.key == "none" { 8 } else { 13 }])
            .expect("there are some");
        let kind = if self.prng.one_in(40) { Truncate } else { kind };
        let (mut start, len) =
            (self.below(6), if self.prng.one_in(2) { 1 } else { 2 + self.below(3) });
        self.number += 10;
        if kind == Insert
            && (self.key != "enforced" || seen.range(start..start + len).next().is_some())
        {
            start = self.number;
        } else if self.key == "none" {
            start = self.prng.pick(&Vec::from_iter(seen.keys().copied())).copied().unwrap_or(0);
        }
        // No sum of such numbers is another one.
        Statement(kind, start..start + len, self.number * 1_000 + 1)
    }

    fn rows(&self, state: &State) -> Vec<Vec<i64>> {
        state.iter().map(|(g, n)| vec![*g, *n, self.copies]).collect()
    }

    fn check_abort(&self, commits: usize, error: &Error) {
        let is_conflict =
            error.kind() == ErrorKind::Precondition || error.sqlstate() == Some("23505");
        assert!(is_conflict && commits < self.commits.len(), "{error:?} in {:#?}", self.trace);
    }

    /// Checks the table and its change feed after a commit.
    async fn committed(&mut self, index: LogIndex, after: State, statements: &[Statement]) {
        let (before, groups) = (self.state.clone(), changed(&self.state, &after));
        let all =
            numbers(&self.node, "SELECT g, n, count(*) FROM t GROUP BY 1, 2 ORDER BY 1").await;
        assert_eq!(all, self.rows(&after), "{:#?}", self.trace);
        if !groups.is_empty() && statements.iter().all(|it| it.0 != Kind::Truncate) {
            for (change, mut state) in [("delete", before), ("insert", after.clone())] {
                state.retain(|g, _| groups.contains(g));
                let feed = format!(
                    "SELECT g, n, count(*) FROM changes('t', {}, {index}) WHERE _change = '{change}' GROUP BY 1, 2 ORDER BY 1",
                    index.0 - 1
                );
                assert_eq!(
                    numbers(&self.node, &feed).await,
                    self.rows(&state),
                    "{change} in {:#?}",
                    self.trace
                );
            }
        }
        self.commits.push(groups);
        self.state = after;
    }

    async fn autocommit(&mut self, statement: Statement) {
        self.trace.push(format!("alone: {statement:?}"));
        let index = run(&self.node, &statement.sql(self.copies)).await.index;
        let statements = [statement];
        self.committed(index, replay(&statements, &self.state).0, &statements).await;
    }

    async fn commit(
        &mut self,
        Connection { transaction, snapshot, commits, statements, .. }: Connection,
    ) {
        let isolation = transaction.isolation();
        let index = match transaction.commit().await {
            Ok(index) => index,
            Err(error) => return self.check_abort(commits, &error),
        };
        let (own, results) = replay(&statements, &snapshot);
        let (written, mut after) = (changed(&snapshot, &own), self.state.clone());
        let is_first = self.commits[commits..].iter().all(|other| other.is_disjoint(&written));
        assert!(is_first, "a lost update in {:#?}", self.trace);
        after.retain(|g, _| !written.contains(g));
        after.extend(own.into_iter().filter(|it| written.contains(&it.0)));
        if isolation == Isolation::Serializable && !written.is_empty() {
            assert_eq!(
                replay(&statements, &self.state),
                (after.clone(), results),
                "{:#?}",
                self.trace
            );
        }
        self.committed(index, after, &statements).await;
    }

    async fn execute(&mut self, open: &mut Connection) -> Result<(), Error> {
        let mut seen = replay(&open.statements, &open.snapshot).0;
        let statement = self.statement(&seen);
        self.trace.push(format!("{statement:?}"));
        let sql = statement.sql(self.copies);
        match statement.apply(&mut seen) {
            Outcome::Read(groups) => {
                let found =
                    numbers_of(open.transaction.sql(&sql, SqlOptions::default()).await?).await;
                assert_eq!(found, self.rows(&groups), "{:#?}", self.trace);
            }
            Outcome::Changed(groups) => {
                let count = open.transaction.execute(&sql).await?.count;
                let expected = if statement.0 == Kind::Truncate {
                    1
                } else {
                    groups as u64 * self.copies.cast_unsigned()
                };
                assert_eq!(count, expected, "{:#?}", self.trace);
            }
        }
        open.statements.push(statement);
        Ok(())
    }

    async fn step(&mut self, connection: Option<Connection>) -> Option<Connection> {
        let (caller, choice) = (Caller::named("test"), self.prng.below(12));
        self.trace.push(format!("choice {choice}, open: {}", connection.is_some()));
        match (connection, choice) {
            (None, 0) => {
                self.node.seal(&caller, "t").await.expect("seals");
            }
            (None, 1..=3) => {
                let statement = self.statement(&self.state.clone());
                if statement.0 != Kind::Read {
                    self.autocommit(statement).await;
                }
            }
            (None, _) => {
                let isolation =
                    if choice < 9 { Isolation::Snapshot } else { Isolation::Serializable };
                let transaction = self.node.begin(caller, isolation).await.expect("begins");
                return Some(Connection {
                    transaction,
                    snapshot: self.state.clone(),
                    commits: self.commits.len(),
                    statements: Vec::new(),
                    savepoint: None,
                });
            }
            (Some(open), 0..=3) if !open.statements.is_empty() => self.commit(open).await,
            (Some(mut open), 4) => {
                match open.savepoint.take() {
                    Some((savepoint, len)) => {
                        open.transaction.go_back(savepoint);
                        open.statements.truncate(len);
                    }
                    None => open.savepoint = Some((open.transaction.save(), open.statements.len())),
                }
                return Some(open);
            }
            (Some(mut open), _) => match self.execute(&mut open).await {
                Ok(()) => return Some(open),
                Err(error) => self.check_abort(open.commits, &error),
            },
        }
        None
    }
}

async fn interleave(seed: usize, copies: i64) {
    let (root, key) = (
        tempfile::tempdir().expect("temporary directory"),
        ["enforced", "plain", "none"][seed % 3],
    );
    let (node, prng) = (open(&root).await, Prng::from_seed(seed as u64));
    create_with_small_files(&node, key).await;
    run(&node, "ALTER SYSTEM PAUSE JOB compact").await;
    let trace = vec![format!("seed {seed}, {copies} copies, key: {key}")];
    let mut trial = Trial {
        node,
        prng,
        key,
        copies,
        state: State::new(),
        commits: Vec::new(),
        number: 100,
        trace,
    };
    trial.autocommit(Statement(Kind::Insert, 0..7, 1)).await;
    let mut connections = BTreeMap::new();
    for _ in 0..100 {
        let nth = trial.prng.below(2 + seed as u64 / 3 % 3);
        trial.trace.push(format!("connection {nth}:"));
        let open = Box::pin(trial.step(connections.remove(&nth))).await;
        connections.extend(open.map(|it| (nth, it)));
    }
    drop(connections);
    let net = "SELECT g, n, sum(CASE _change WHEN 'insert' THEN 1 ELSE -1 END) AS net \
        FROM changes('t', 0) WHERE g IS NOT NULL \
        AND _index >= (SELECT max(_index) FROM changes('t', 0) WHERE g IS NULL) GROUP BY 1, 2";
    let net =
        numbers(&trial.node, &format!("SELECT * FROM ({net}) AS a WHERE net <> 0 ORDER BY 1"))
            .await;
    assert_eq!(net, trial.rows(&trial.state), "{:#?}", trial.trace);
    assert!(5 < trial.commits.len(), "too few commits in {:#?}", trial.trace);
    trial.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn interleaved_transactions_are_isolated() {
    for seed in 18..20 {
        Box::pin(interleave(seed, 1)).await;
    }
}

mod slow {
    #[tokio::test(flavor = "multi_thread")]
    async fn interleaved_small_writes_are_isolated() {
        for seed in 0..18 {
            Box::pin(super::interleave(seed, 1)).await;
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn interleaved_rewrites_are_isolated() {
        for seed in 0..9 {
            Box::pin(super::interleave(seed, 100)).await;
        }
    }
}
