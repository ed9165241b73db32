//! Clusters of whole nodes in one process, held up where it hurts: museum bugs that need more than one node.

mod damage;
mod digest_check;
mod enforced_keys;
mod files;
mod health;
mod later;
mod leader_transfer;
mod load;
mod machines;
mod museum;
