//! Random operations on clones and branches, with seals, compactions, expiry, erasures and restarts. Every
//! table must equal its model, and so must a replica that is built from its change feed.
//!
//! It covers museum exhibit M29: a deleted row that returns in a clone, a copy that overwrites a
//! newer row, and a clone that sees later writes of its source.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_engine::{FeedCursor, Node};
use alluvium_stdx::Prng;
use alluvium_types::{ErrorKind, LogIndex};

use super::erasure::erased;
use super::feed::drain;
use super::{data_files, refusal, rows, run, table, until};
use crate::support::{Lake, caller};

const NAMES: [&str; 3] = ["a", "b", "c"];
const BRANCHES: [&str; 3] = ["main", "x", "y"];
const KEYS: u64 = 6;

/// The values of each key, sorted. A key is not unique.
type Rows = BTreeMap<u64, Vec<u64>>;
type Tables = BTreeMap<&'static str, Table>;

#[derive(Debug, Clone, Default)]
struct Table {
    /// The index of its creation.
    id: u64,
    /// The same for all tables with a common ancestor.
    family: u64,
    /// The last entry that wrote to it or undropped it.
    changed_at: u64,
    rows: Rows,
    /// Its rows at indexes that are not expired.
    history: Vec<(u64, Rows)>,
    /// A consumer's cursor, and the rows that it has built.
    replica: (FeedCursor, Vec<String>),
}

fn lines(rows: &Rows) -> Vec<String> {
    let of_key = |(key, values): (&u64, &Vec<u64>)| {
        values.iter().map(|it| format!("{key},{it}")).collect::<Vec<_>>()
    };
    let mut lines: Vec<String> = rows.iter().flat_map(of_key).collect();
    lines.sort();
    lines
}

impl Table {
    fn new(index: u64, rows: Rows) -> Self {
        let replica = (FeedCursor::after(LogIndex(index)), lines(&rows));
        Self {
            id: index,
            family: index,
            changed_at: index,
            history: vec![(index, rows.clone())],
            rows,
            replica,
        }
    }

    fn cloned(&self, index: u64, rows: Rows) -> Self {
        Self { family: self.family, ..Self::new(index, rows) }
    }

    /// Its consumer starts over, so that the feed of all its history is checked.
    fn erase(&mut self, key: u64) {
        for rows in self.history.iter_mut().map(|(_, rows)| rows).chain([&mut self.rows]) {
            rows.remove(&key);
        }
        let (index, rows) = &self.history[0];
        self.replica = (FeedCursor::after(LogIndex(*index)), lines(rows));
    }

    fn set(&mut self, index: u64, mut rows: Rows) {
        rows.retain(|_, values| !values.is_empty());
        rows.values_mut().for_each(|values| values.sort_unstable());
        self.history.push((index, rows.clone()));
        (self.rows, self.changed_at) = (rows, index);
    }

    /// Applies up to `limit` changes to the replica.
    async fn follow(&mut self, node: &Node, name: &str, limit: usize) {
        let (cursor, replica) = &mut self.replica;
        for (after, change) in drain(node, name, *cursor).await.into_iter().take(limit) {
            match change.splitn(3, ',').collect::<Vec<_>>()[1..] {
                ["insert", row] => replica.push(row.to_owned()),
                ["delete", row] => {
                    drop(replica.remove(replica.iter().position(|it| it == row).expect(&change)))
                }
                ["truncate", _] => replica.clear(),
                ["erase", _] => {}
                _ => panic!("unexpected change {change}"),
            }
            *cursor = after;
        }
        replica.sort();
    }
}

struct Branch {
    index: u64,
    /// Main when it was created.
    base: Tables,
}

struct Model {
    lake: Lake,
    prng: Prng,
    tables: BTreeMap<&'static str, Tables>,
    branches: BTreeMap<&'static str, Branch>,
    trash: Vec<(&'static str, Table)>,
    done: BTreeSet<&'static str>,
}

impl Model {
    fn pick<T: Clone>(&mut self, items: impl IntoIterator<Item = T>) -> Option<T> {
        self.prng.pick(&Vec::from_iter(items)).cloned()
    }

    async fn step(&mut self) {
        let branch = self.pick(self.tables.keys().copied().collect::<Vec<_>>()).expect("main");
        let (node, name) = (
            self.lake.node.on_branch(branch).await.expect("exists"),
            self.pick(NAMES).expect("one"),
        );
        match (self.prng.below(20), self.tables[branch].contains_key(name)) {
            (0 | 1, _) => self.change_branch().await,
            (_, false) => self.create(&node, branch, name).await,
            (2, true) => {
                let (table, purges) = (
                    self.tables.get_mut(branch).and_then(|it| it.remove(name)),
                    self.prng.one_in(2),
                );
                run(&node, &format!("DROP TABLE {name} {}", if purges { "PURGE" } else { "" }))
                    .await;
                self.trash
                    .extend(table.filter(|_| branch == "main" && !purges).map(|it| (name, it)));
            }
            (3..8, true) => self.maintain(&node, (branch, name)).await,
            (_, true) => self.write(&node, (branch, name)).await,
        }
    }

    fn table(&mut self, (branch, name): (&str, &str)) -> &mut Table {
        self.tables.get_mut(branch).and_then(|it| it.get_mut(name)).expect("it exists")
    }

    async fn create(&mut self, node: &Node, branch: &'static str, name: &'static str) {
        let dropped =
            self.trash.iter().rposition(|(it, _)| *it == name).filter(|_| branch == "main");
        let source = self.pick(self.tables[branch].clone());
        let table = match (dropped.filter(|_| self.prng.one_in(2)), source) {
            (Some(position), _) => {
                self.done.insert("undrop");
                Table {
                    changed_at: run(node, &format!("UNDROP TABLE {name}")).await,
                    ..self.trash.remove(position).1
                }
            }
            (None, Some((source, table))) if self.prng.one_in(2) => table.cloned(
                run(node, &format!("CREATE TABLE {name} CLONE {source}")).await,
                table.rows.clone(),
            ),
            (None, Some((source, table))) => {
                self.done.insert("clone as of");
                let (at, rows) = self.pick(table.history.clone()).expect("it has one");
                table.cloned(
                    run(node, &format!("CREATE TABLE {name} CLONE {source} AS OF {at}")).await,
                    rows,
                )
            }
            (None, None) => {
                let text = format!("CREATE TABLE {name} (k BIGINT PRIMARY KEY, v BIGINT)");
                Table::new(run(node, &text).await, Rows::new())
            }
        };
        self.tables.get_mut(branch).expect("it exists").insert(name, table);
    }

    async fn write(&mut self, node: &Node, place @ (_, name): (&str, &str)) {
        let (key, value, choice) =
            (self.prng.below(KEYS), self.prng.below(100), self.prng.below(9));
        let history = self.table(place).history.clone();
        let mut rows = self.table(place).rows.clone();
        let text = match (choice, rows.get(&key).map_or(0, Vec::len)) {
            (0, _) => {
                let at;
                (at, rows) = self.pick(history).expect("it has one");
                format!("RESTORE TABLE {name} TO {at}")
            }
            (1..4, 1..) => {
                rows.remove(&key);
                format!("DELETE FROM {name} WHERE k = {key}")
            }
            (4..7, 1) => {
                rows.insert(key, vec![value]);
                format!("UPDATE {name} SET v = {value} WHERE k = {key}")
            }
            _ => {
                let other = self.prng.below(KEYS);
                [key, other].iter().for_each(|key| rows.entry(*key).or_default().push(value));
                format!("INSERT INTO {name} VALUES ({key}, {value}), ({other}, {value})")
            }
        };
        let index = run(node, &text).await;
        self.table(place).set(index, rows);
    }

    async fn maintain(&mut self, node: &Node, place @ (branch, name): (&str, &str)) {
        match self.prng.below(4) {
            0 => drop(node.seal(&caller(), name).await.expect("seals")),
            1 if branch == "main" => {
                let table = self.table(place);
                table.follow(node, name, usize::MAX).await;
                let floor = node.applied();
                node.expire(&caller(), name, Some(floor)).await.expect("expires");
                (table.history, table.replica.0) =
                    (vec![(floor.0, table.rows.clone())], FeedCursor::after(floor));
            }
            2 => {
                let limit = usize::try_from(self.prng.below(8)).expect("small");
                self.table(place).follow(node, name, limit).await;
            }
            _ => drop(node.compact(&caller(), name).await.expect("compacts")),
        }
    }

    async fn erase(&mut self) {
        let Some(name) = self.pick(self.tables["main"].keys().copied().collect::<Vec<_>>()) else {
            return;
        };
        let key = self.prng.below(KEYS);
        erased(&self.lake.node, name, &key.to_string()).await;
        let live = self.tables.values().flatten().map(|(name, table)| (*name, table));
        let all = live.chain(self.trash.iter().map(|(name, table)| (*name, table)));
        let families: BTreeSet<u64> = all.filter(|it| it.0 == name).map(|it| it.1.family).collect();
        let is_covered = |table: &&mut Table| families.contains(&table.family);
        for table in self.tables.values_mut().flat_map(Tables::values_mut).filter(is_covered) {
            table.erase(key);
        }
        let bases = self.branches.values_mut().flat_map(|it| it.base.values_mut());
        bases
            .chain(self.trash.iter_mut().map(|it| &mut it.1))
            .filter(is_covered)
            .for_each(|it| it.erase(key));
    }

    async fn change_branch(&mut self) {
        let (name, node) =
            (self.pick(BRANCHES[1..].iter().copied()).expect("one"), self.lake.node.clone());
        if !self.branches.contains_key(name) {
            let (index, base) =
                (run(&node, &format!("CREATE BRANCH {name}")).await, self.tables["main"].clone());
            self.tables.insert(
                name,
                base.iter().map(|(name, it)| (*name, it.cloned(index, it.rows.clone()))).collect(),
            );
            self.branches.insert(name, Branch { index, base });
            return;
        }
        let merge = format!("MERGE BRANCH {name}");
        match self.merged(name) {
            Some(changes) => {
                self.done.insert("merge");
                let ours = self.tables[name].clone();
                let (index, main) =
                    (run(&node, &merge).await, self.tables.get_mut("main").expect("main"));
                for (name, is_replaced, rows) in changes {
                    if is_replaced {
                        self.trash.extend(main.remove(name).map(|it| (name, it)));
                        main.extend(rows.map(|rows| (name, ours[name].cloned(index, rows))));
                    } else {
                        main.get_mut(name).expect("it exists").set(index, rows.expect("rows"));
                    }
                }
            }
            None => {
                self.done.insert("conflict");
                assert_eq!(refusal(&node, &merge).await.kind(), ErrorKind::Conflict);
                run(&node, &format!("DROP BRANCH {name}")).await;
            }
        }
        self.tables.remove(name);
        self.branches.remove(name);
    }

    /// Returns the tables that a merge changes, each with whether it is dropped or created, and its
    /// rows; `None` for a conflict.
    fn merged(&self, branch: &str) -> Option<Vec<(&'static str, bool, Option<Rows>)>> {
        let (Branch { index, base }, mut changes) = (&self.branches[branch], Vec::new());
        for name in NAMES {
            let (base, ours, main) =
                (base.get(name), self.tables[branch].get(name), self.tables["main"].get(name));
            let same_main = main.filter(|main| base.is_some_and(|base| base.id == main.id));
            match (base, ours) {
                (None, None) => {}
                (Some(base), Some(ours)) if ours.id == *index && ours.rows == base.rows => {}
                (Some(base), Some(ours)) if ours.id == *index => {
                    let mut rows = same_main?.rows.clone();
                    for key in 0..KEYS {
                        let (base, ours, main) =
                            (base.rows.get(&key), ours.rows.get(&key), rows.get(&key));
                        if ours != base && ours != main {
                            (main == base).then_some(())?;
                            rows.insert(key, ours.cloned().unwrap_or_default());
                        }
                    }
                    changes.extend((rows != same_main?.rows).then_some((name, false, Some(rows))));
                }
                (Some(_), None) if same_main.is_none() => {}
                _ if main.is_some() && same_main.is_none_or(|main| *index < main.changed_at) => {
                    return None;
                }
                _ => changes.push((name, true, ours.map(|ours| ours.rows.clone()))),
            }
        }
        Some(changes)
    }

    async fn check(&mut self, seed: u64) {
        for (branch, tables) in &mut self.tables {
            let node = self.lake.node.on_branch(branch).await.expect("exists");
            let names = rows(&node, "SELECT name FROM system.datasets ORDER BY name").await;
            assert_eq!(names, Vec::from_iter(tables.keys().copied()), "seed {seed}, {branch}");
            for (name, model) in tables {
                let expected = lines(&model.rows);
                assert_eq!(table(&node, name).await, expected, "seed {seed}, {branch}/{name}");
                let mut follower = model.clone();
                follower.follow(&node, name, usize::MAX).await;
                assert_eq!(
                    follower.replica.1, expected,
                    "seed {seed}, the feed of {branch}/{name}"
                );
                let (at, then) = self.prng.pick(&model.history).expect("it has one");
                assert_eq!(
                    table(&node, &format!("{name} AS OF {at}")).await,
                    lines(then),
                    "seed {seed}, {branch}/{name} at {at}"
                );
                let key = self.prng.below(KEYS);
                let found = rows(&node, &format!("SELECT v FROM {name} WHERE k = {key}")).await;
                assert_eq!(
                    found.len(),
                    model.rows.get(&key).map_or(0, Vec::len),
                    "seed {seed}, key {key} of {branch}/{name}"
                );
            }
        }
    }
}

/// Returns the rarer operations that it has done.
async fn run_seed(seed: u64, steps: u32) -> BTreeSet<&'static str> {
    let (lake, prng, tables) =
        (Lake::new().await, Prng::from_seed(seed), [("main", Tables::new())].into());
    let mut model = Model {
        lake,
        prng,
        tables,
        branches: BTreeMap::new(),
        trash: Vec::new(),
        done: BTreeSet::new(),
    };
    for step in 1..=steps {
        model.step().await;
        if step % 60 == 0 {
            model.erase().await;
        }
        if step % 70 == 0 {
            model.lake = model.lake.restart().await;
        }
        if step % 10 == 0 {
            model.check(seed).await;
        }
    }
    let node: &Node = &model.lake.node;
    assert_eq!(node.verify().await.expect("verifies").damage, [""; 0], "seed {seed}");
    for name in model.branches.keys() {
        run(node, &format!("DROP BRANCH {name}")).await;
    }
    for name in model.tables["main"].keys() {
        run(node, &format!("DROP TABLE {name} PURGE")).await;
    }
    for name in BTreeSet::from_iter(model.trash.iter().map(|(name, _)| name)) {
        run(node, &format!("PURGE TABLE {name}")).await;
    }
    until("no file is left", async || data_files(&model.lake.dir()) == 0).await;
    model.done
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn museum_m29_clones_and_branches_equal_their_model() {
    let done = run_seed(1, 300).await;
    assert_eq!(done, ["clone as of", "conflict", "merge", "undrop"].into());
}

mod slow {
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn clones_and_branches_equal_their_model_with_more_seeds() {
        for seed in 2..6 {
            super::run_seed(seed, 400).await;
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn clones_and_branches_equal_their_model_with_yet_more_seeds() {
        for seed in 6..10 {
            super::run_seed(seed, 400).await;
        }
    }
}
