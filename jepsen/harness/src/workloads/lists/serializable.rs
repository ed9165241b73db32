//! A list transaction in SQL, which conflicts by key.
//!
//! Values never move, so it reads the lists once beforehand, and within the transaction only looks
//! up the next places. A concurrent append to one of its lists inserts a key that it found absent.

use std::collections::BTreeSet;

use alluvium_checker::{Reply, Step};

use super::{answers, appended_rows, last_change, placed};
use crate::client::{Lake, Reading};
use crate::outcome::Fault;
use crate::recorder::Told;
use crate::stage::harmless;
use crate::transaction::Transaction;

/// The places that a transaction looks up in each of its lists.
const PLACES: usize = 8;

pub(super) async fn transact(lake: &Lake, name: &str, steps: &[Step]) -> Told {
    let (_, before) = last_change(lake, name).await?;
    let mut lists = placed(lake, name, before).await.map_err(harmless)?;
    let address = lake.postgres().ok_or_else(|| Fault::unsent("no PostgreSQL listener"))?;
    let transaction = Transaction::begin(address).await?;
    let keys = steps.iter().map(|(Step::Read { key } | Step::Append { key, .. })| *key);
    for list in keys.collect::<BTreeSet<_>>() {
        extend(&transaction, name, list, lists.entry(list).or_default()).await?;
    }
    let rows = appended_rows(steps, &lists);
    let values: Vec<String> =
        rows.iter().map(|row| format!("({}, {}, {})", row[0], row[1], row[2])).collect();
    transaction.run(&format!("INSERT INTO \"{name}\" VALUES {}", values.join(", "))).await?;
    transaction.commit().await?;
    let index = commit_index(lake, name, rows[0][2], before).await;
    let index = index.map_err(|fault| Fault::unusable(fault.message))?;
    let index = index.ok_or_else(|| Fault::wrong("a committed value is missing"))?;
    Ok((Reply::Transacted { lists: answers(steps, &lists) }, index))
}

/// Adds the values that a list has gained until the transaction's snapshot.
async fn extend(
    transaction: &Transaction,
    name: &str,
    list: u64,
    values: &mut Vec<u64>,
) -> Result<(), Fault> {
    let places: Vec<String> = (values.len()..).take(PLACES).map(|it| it.to_string()).collect();
    let sql = format!(
        "SELECT place, value FROM \"{name}\" WHERE list = {list} AND place IN ({}) ORDER BY place",
        places.join(", ")
    );
    let rows = transaction.run(&sql).await?;
    // Its own appends must go to places that it has looked up.
    if PLACES / 2 < rows.len() {
        return Err(Fault::unsent("the list has grown too much"));
    }
    for row in rows {
        if row[0] != values.len() as u64 {
            return Err(Fault::wrong(format!("list {list} has place {} out of order", row[0])));
        }
        values.push(row[1]);
    }
    Ok(())
}

/// Finds the first index at which a value is visible: `COMMIT` does not report it.
async fn commit_index(
    lake: &Lake,
    name: &str,
    value: i64,
    mut absent: u64,
) -> Result<Option<u64>, Fault> {
    let sql = format!("SELECT value FROM \"{name}\" WHERE value = {value}");
    let now = lake.query(&sql, Reading::default()).await?;
    if now.rows.is_empty() {
        return Ok(None);
    }
    let mut present = now.index;
    while absent + 1 < present {
        let middle = absent.midpoint(present);
        let reading = Reading { as_of: Some(middle), ..Reading::default() };
        match lake.query(&sql, reading).await?.rows.is_empty() {
            true => absent = middle,
            false => present = middle,
        }
    }
    Ok(Some(present))
}
