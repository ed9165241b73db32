//! The program from outside, as people and scripts run it: arguments, files and pipes in, text and an exit
//! code out, on a directory of its own or through a server.

mod cluster;
mod commands;
mod conditions;
mod console;
mod crowd;
mod deadlines;
mod differential;
mod embedded;
mod embeddings;
mod export;
mod failures;
mod faults;
mod formats;
mod health;
mod indexes;
mod installed;
mod lance;
mod manual;
mod operations;
mod pipelined;
mod released;
mod repair;
mod rolling;
mod rows;
mod search;
mod secured;
mod serve;
mod settings;
mod shared;
mod sql;
mod support;
mod text;
mod traces;
mod types;
mod vectors;
