//! Tests of the S3 client against servers on a loopback address.

mod deletes;
mod listings;
mod multipart;
mod outages;
mod prefixes;
mod reads;
mod server;
mod settings;
mod slow;
