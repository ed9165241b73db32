//! Tests of several nodes in one process, connected over loopback like a real cluster.

mod bad_neighbours;
mod cluster;
mod snapshots;
mod strangers;
mod support;
