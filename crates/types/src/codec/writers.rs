//! The entry format that each Parquet writer version needs.

#![expect(clippy::wildcard_enum_match_arm, reason = "few commands create a table")]

use super::IDENTITY_FORMAT;
use crate::{CatalogChange, Command, Maintenance, Recipe, Register, RegisterWith, Step};

/// Returns the first format that has a recipe. Every format refuses an unknown writer version.
pub(super) fn version_of_recipe(recipe: &Recipe) -> u16 {
    match recipe.writer_version {
        2 => 8,
        3 => 10,
        4 => 11,
        5 => IDENTITY_FORMAT,
        _ => 1,
    }
}

/// An older binary logged a writer version that it did not know, and then refused the command. A
/// replay must refuse it too. Up to version 4, releases have done so only for a plain registration.
pub(super) fn refuse_unknown(command: &mut Command, format: u16) {
    let first = if matches!(command, Command::Register(_)) { 1 } else { 5 };
    let check = |table: &mut Register| {
        let recipe = &mut table.options.recipe;
        if first <= recipe.writer_version && format < version_of_recipe(recipe) {
            recipe.writer_version = u16::MAX;
        }
    };
    match command {
        Command::Register(register) | Command::RegisterWith(RegisterWith { register, .. }) => {
            check(register)
        }
        Command::Catalog(CatalogChange::RegisterOn { table, .. }) => check(&mut table.register),
        Command::Maintenance(Maintenance::Fenced(it)) => refuse_unknown(&mut it.command, format),
        Command::Transaction(transaction) => {
            for step in &mut transaction.steps {
                match step {
                    Step::Create(register) | Step::CreateWith(RegisterWith { register, .. }) => {
                        check(register)
                    }
                    Step::Catalog(CatalogChange::RegisterOn { table, .. }) => {
                        check(&mut table.register)
                    }
                    _ => {}
                }
            }
        }
        _ => {}
    }
}
