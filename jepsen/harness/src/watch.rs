//! The thread that follows the logs of all nodes, from the boot to the end of a run.
//!
//! Nodes purge old entries, so it polls each node independently of clients, phases and faults, from
//! where it last read. It reports a member whose log was not read to the end. `witness` interprets
//! the logs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use alluvium_stdx::spawn;
use anyhow::Context as _;
use futures::future::join_all;

use crate::client::{Address, Lake};
use crate::limits;
use crate::troupe::Reviews;
use crate::witness::Witness;

/// See the module.
#[derive(Debug)]
pub(crate) struct Watch {
    /// Tells once which nodes are members at the end.
    members: SyncSender<Vec<u64>>,
    is_over: Arc<AtomicBool>,
    thread: JoinHandle<anyhow::Result<(Witness, Reviews)>>,
}

impl Watch {
    /// Begins to follow the logs of these nodes. One that is not there may come later.
    pub(crate) fn begin(addresses: Vec<Address>) -> anyhow::Result<Self> {
        let (members, told) = sync_channel(1);
        let is_over = Arc::<AtomicBool>::default();
        let flag = Arc::clone(&is_over);
        let work = move || follow_all(&addresses, &flag, &told);
        let thread = spawn::thread("watch", work).context("start the thread that follows logs")?;
        Ok(Self { members, is_over, thread })
    }

    /// Reads what each of these members still has of its log, up to its end. Returns what all logs said, and which of them
    /// could not be read.
    pub(crate) fn end(self, members: Vec<u64>) -> anyhow::Result<(Witness, Reviews)> {
        // Nobody listens only when the thread has failed, which its end tells.
        drop(self.members.send(members));
        self.is_over.store(true, Ordering::SeqCst);
        self.thread.join().map_err(|_panic| anyhow::anyhow!("the thread of the logs panicked"))?
    }
}

fn follow_all(
    addresses: &[Address],
    is_over: &AtomicBool,
    told: &Receiver<Vec<u64>>,
) -> anyhow::Result<(Witness, Reviews)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let witness = RefCell::<Witness>::default();
        let connect = |address| Lake::new(address, limits::CALL_DEADLINE);
        let lakes = addresses.iter().map(connect).collect::<anyhow::Result<Vec<_>>>()?;
        join_all(lakes.iter().map(|lake| follow(lake, &witness, is_over))).await;
        let members = told.recv().context("the run was given up")?;
        let reviews = read_to_the_end(&lakes, &witness, &members).await;
        let mut witness = witness.into_inner();
        witness.has_end = reviews.is_empty();
        Ok((witness, reviews))
    })
}

/// Follows the log of one node: a node that is away, slow or damaged keeps no other one waiting.
async fn follow(lake: &Lake, witness: &RefCell<Witness>, is_over: &AtomicBool) {
    while !is_over.load(Ordering::SeqCst) {
        let pause = match read_on(lake, witness).await {
            Ok(_is_new) => limits::FOLLOW_PAUSE,
            Err(_it_is_away) => limits::AWAY_PAUSE,
        };
        tokio::time::sleep(pause).await;
    }
}

/// Reads one page. Says whether anything new came.
async fn read_on(lake: &Lake, witness: &RefCell<Witness>) -> Result<bool, crate::outcome::Fault> {
    let node = lake.node().0;
    let from = witness.borrow().next_of(node);
    let records = lake.log(from).await?;
    Ok(witness.borrow_mut().take_page(node, records))
}

/// Reads the logs of the members once more, from what is left of their beginnings. Nobody writes now, so that all of them
/// end at one entry, or soon do.
async fn read_to_the_end(lakes: &[Lake], witness: &RefCell<Witness>, members: &[u64]) -> Reviews {
    let lakes: Vec<Lake> = lakes
        .iter()
        .filter(|lake| members.contains(&lake.node().0))
        .map(|lake| lake.within(limits::PATIENT_DEADLINE))
        .collect();
    lakes.iter().for_each(|lake| witness.borrow_mut().begin_again(lake.node().0));
    let mut why = BTreeMap::new();
    for _ in 0..limits::LAST_READS {
        why = BTreeMap::new();
        for result in join_all(lakes.iter().map(|lake| read_rest(lake, witness))).await {
            why.extend(result.err());
        }
        let end = witness.borrow().span().map_or(0, |(_, last)| last);
        for lake in &lakes {
            let node = lake.node().0;
            let last = witness.borrow().nodes().get(&node).map_or(0, |shown| shown.last);
            if last < end {
                why.entry(node).or_insert(format!("it ends at {last}, and another one at {end}"));
            }
        }
        if why.is_empty() {
            break;
        }
        tokio::time::sleep(limits::LAST_READ_PAUSE).await;
    }
    let say = |(node, why): (u64, String)| format!("the log of node {node} is not read: {why}");
    why.into_iter().map(say).collect()
}

async fn read_rest(lake: &Lake, witness: &RefCell<Witness>) -> Result<(), (u64, String)> {
    loop {
        match read_on(lake, witness).await {
            Ok(true) => {}
            Ok(false) => return Ok(()),
            Err(fault) => return Err((lake.node().0, fault.message)),
        }
    }
}
