//! W9: two other ways to read a set of W3, which the checker treats as scans. One reads a new clone,
//! the other keeps a replica from the change feed.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use alluvium_checker::{Call, Reply};

use super::{element, elements};
use crate::client::{Lake, Reading, Write};
use crate::outcome::Fault;
use crate::recorder::Ending;
use crate::stage::{Client, harmless, pick};
use crate::workloads::number;

/// The replica of each set. The client that advances one takes it out meanwhile.
pub(super) type Replicas = RefCell<BTreeMap<u64, Replica>>;

#[derive(Debug)]
pub(super) struct Replica {
    cursor: String,
    elements: BTreeSet<u64>,
}

/// Clones a set on one node, and reads the clone on any. It must be the set at the clone's index.
pub(super) async fn scan_clone(client: &mut Client<'_>, book: &str) -> Ending {
    let name = format!("clone_{:016x}", client.prng.next_u64());
    let write = Write { name: &name, tag: "clone".to_owned(), ..Write::default() };
    let nodes = client.lakes().len();
    let reader = pick(&mut client.prng, nodes);
    let (lake, reader) = (client.lake(), client.lakes()[reader].clone());
    let work = async {
        let created = lake.execute(&write, format!("CREATE TABLE {name} CLONE \"{book}\"")).await;
        let (_, index) = created.map_err(harmless)?;
        Ok((Reply::Elements { elements: elements(&reader, &name).await?.0 }, index))
    };
    let ending = client.call(book, Call::Scan { set: number(book) }, None, work).await.0;
    // Its shared files must survive this. If it fails, the clone stays, which is harmless.
    drop(lake.execute(&write, format!("DROP TABLE IF EXISTS {name} PURGE")).await);
    ending
}

/// Brings the replica of a set up to date, from the cursor that any other node returned.
pub(super) async fn scan_feed(client: &mut Client<'_>, replicas: &Replicas, book: &str) -> Ending {
    let (lake, set) = (client.lake(), number(book));
    let mut replica = replicas.borrow_mut().remove(&set);
    let work = async {
        let Some(following) = &mut replica else {
            let (elements, index) = elements(&lake, book).await?;
            let copy = elements.iter().copied().collect();
            replica = Some(Replica { cursor: index.to_string(), elements: copy });
            return Ok((Reply::Elements { elements }, index));
        };
        let index = following.catch_up(&lake, book).await?;
        Ok((Reply::Elements { elements: following.elements.iter().copied().collect() }, index))
    };
    let (ending, told) = client.call(book, Call::Scan { set }, None, work).await;
    let is_expired = told.is_err_and(|fault| fault.reason == "OUT_OF_RANGE");
    replicas.borrow_mut().extend(replica.filter(|_| !is_expired).map(|replica| (set, replica)));
    ending
}

impl Replica {
    /// Returns the index that it has reached. It reconnects for each message.
    async fn catch_up(&mut self, lake: &Lake, book: &str) -> Result<u64, Fault> {
        let newest = lake.query("SELECT 1", Reading::default()).await?.index;
        loop {
            let (cursor, changes) = lake.next_changes(book, &self.cursor).await?;
            for (change, row) in changes {
                let is_right = element(&row).is_some_and(|element| match change.as_str() {
                    "insert" => self.elements.insert(element),
                    "delete" => self.elements.remove(&element),
                    _ => false,
                });
                if !is_right {
                    let after = &self.cursor;
                    return Err(Fault::wrong(format!(
                        "unexpected {change} of {row:?} after {after}"
                    )));
                }
            }
            self.cursor = cursor;
            // At the end of a write, a cursor is its index, `:0@` and the stamp of its table.
            let index = self.cursor.split_once(":0@").map_or(&*self.cursor, |(index, _)| index);
            if let Some(index) = index.parse().ok().filter(|index| newest <= *index) {
                return Ok(index);
            }
        }
    }
}
