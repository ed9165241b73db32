//! A transfer as a transaction with an upsert and definitions. It creates a receipt, a table with
//! the new balances, which tells the index of the commit. Some receipts are large enough to spill.

use alluvium_checker::Reply;

use super::initial;
use crate::client::{Lake, Reading};
use crate::outcome::Fault;
use crate::recorder::Told;
use crate::transaction::Transaction;

/// Rows of 100 kB for each account.
const COPIES: i64 = 15;

pub(super) async fn transfer(
    lake: &Lake,
    name: &str,
    (from, to, amount): (u64, u64, i64),
    (number, spills): (u64, bool),
) -> Told {
    let address =
        lake.postgres().ok_or_else(|| Fault::unsent("the node has no PostgreSQL port"))?;
    let transaction = Transaction::begin(address).await?;
    // An overdraft sets the balance to NULL, which fails the statement.
    let upsert = format!(
        "INSERT INTO \"{name}\" SELECT account, CASE WHEN account = {to} THEN balance + {amount} \
         WHEN {amount} <= balance THEN balance - {amount} END FROM \"{name}\" \
         WHERE account IN ({from}, {to}) \
         ON CONFLICT (account) DO UPDATE SET balance = excluded.balance; \
         COMMENT ON TABLE \"{name}\" IS '{from} to {to}'"
    );
    transaction.run(&upsert).await?;
    let (receipt, (copies, bytes)) =
        (format!("receipt_{number:x}"), if spills { (COPIES, 100_000) } else { (1, 0) });
    let rows = format!(
        "SELECT balance, repeat('.', {bytes}) AS pad FROM \"{name}\", generate_series(1, {copies})"
    );
    transaction.run(&format!("CREATE TABLE {receipt} AS {rows}")).await?;
    transaction.commit().await?;

    let unusable = |fault: Fault| Fault::unusable(fault.message);
    let sql = format!(
        "SELECT min(_index)::bigint AS first, max(_index)::bigint AS last, \
         sum(balance)::bigint AS total FROM changes('{receipt}', 0)"
    );
    let rows = lake.query(&sql, Reading::default()).await.map_err(unusable)?.rows.concat();
    let index = match rows[..] {
        [Some(first), Some(last), Some(total)]
            if first == last && total == copies * initial().values().sum::<i64>() =>
        {
            first.cast_unsigned()
        }
        _ => return Err(Fault::wrong(format!("{receipt} has the indexes and the total {rows:?}"))),
    };
    // A receipt that stays does no harm.
    drop(discard(address, &receipt).await);
    Ok((Reply::Done, index))
}

async fn discard(address: &str, receipt: &str) -> Result<(), Fault> {
    let transaction = Transaction::begin(address).await?;
    transaction.run(&format!("DROP TABLE {receipt} PURGE")).await?;
    transaction.commit().await
}
