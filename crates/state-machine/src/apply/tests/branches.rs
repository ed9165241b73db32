//! The base and the schemas of a branch, and the condition of its merge.

use alluvium_types::{Definition, NamespaceChange, Object, Property, Step, Transaction};

use super::*;
use crate::OnBranch;

const BRANCH: &str = "dev";

fn define(machine: &mut Machine, definition: Definition) -> Outcome {
    machine.run(Command::Transaction(Transaction { steps: vec![Step::Define(definition)] }))
}

fn change(machine: &mut Machine, change: CatalogChange) {
    let outcome = machine.run(Command::Catalog(change));
    assert!(!matches!(outcome, Outcome::Rejected(_)), "{outcome:?}");
}

fn on_branch(name: &str, change: NamespaceChange) -> CatalogChange {
    CatalogChange::NamespaceOn { branch: BRANCH.to_owned(), name: name.to_owned(), change }
}

fn schemas(machine: &Machine, branch: Option<&str>) -> Vec<String> {
    let all = catalog::namespaces(&OnBranch::new(&machine.store, branch)).expect("reads");
    all.into_iter().map(|(name, _)| name).collect()
}

#[test]
fn a_branch_has_its_own_schemas_with_or_without_a_base() {
    let name = || BRANCH.to_owned();
    for start in
        [CatalogChange::CreateBranch { name: name() }, CatalogChange::StartBranch { name: name() }]
    {
        let mut machine = Machine::new();
        machine.register("t");
        define(&mut machine, Definition::CreateSchema("old".to_owned()));
        change(&mut machine, start);
        change(&mut machine, on_branch("old", NamespaceChange::Drop));
        change(&mut machine, on_branch("new", NamespaceChange::Create));
        define(&mut machine, Definition::CreateSchema("later".to_owned()));
        assert_eq!(schemas(&machine, Some(BRANCH)), ["later", "new"]);
        assert_eq!(schemas(&machine, None), ["later", "old"]);

        change(&mut machine, CatalogChange::DropBranch { name: name(), unchanged_since: None });
        for table in [Table::BranchNamespace, Table::BranchBase] {
            assert_eq!(catalog::keys(&machine.store, table, &Key::empty()).expect("reads"), []);
        }
    }
}

#[test]
fn a_merge_is_rejected_after_a_change_of_a_definition_that_it_read() {
    let mut machine = Machine::new();
    let (read, unread) = (machine.register("a"), machine.register("b"));
    change(&mut machine, CatalogChange::StartBranch { name: BRANCH.to_owned() });
    let clones = catalog::names(&OnBranch::new(&machine.store, Some(BRANCH)), LogIndex::MAX);
    let clone = clones.expect("reads")[1].1;
    for (commented, holds) in [(unread, true), (read, false), (clone, false)] {
        let state = catalog::merge_state(&machine.store, BRANCH, LogIndex::MAX).expect("reads");
        let (branch, tables, hash) = (BRANCH.to_owned(), vec![read], state.hash(&[read]));
        let comment = Property::Comment(Some("changed".to_owned()));
        define(&mut machine, Definition::SetProperty(Object::Dataset(commented), comment));
        let condition = CatalogChange::ExpectDefinitions { branch, tables, hash };
        let outcome = machine.run(Command::Catalog(condition));
        assert_eq!(outcome == Outcome::Maintained, holds, "{outcome:?}");
    }
}
