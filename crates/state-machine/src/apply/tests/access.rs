//! Users and their roles: nobody is locked out, and no role outlives what it is on.

use alluvium_types::{AccessChange, DropView, Object, PutView, Role, Secret, UserName};
use alluvium_types::{ViewColumn, ViewDefinition};

use super::*;

const CHANGED: Outcome = Outcome::AccessChanged;

fn user(name: &str) -> UserName {
    name.parse().expect("legal")
}

fn secret(name: &str) -> Secret {
    Secret { name: name.parse().expect("legal"), stored_key: [1; 32], server_key: [2; 32] }
}

impl Machine {
    fn access(&mut self, change: AccessChange) -> Outcome {
        self.run(Command::Access(change))
    }

    fn create(&mut self, name: &str, role: Option<Role>) -> Outcome {
        let (salt, iterations, secret) = ([9; 16], 4_096, secret("first"));
        self.access(AccessChange::CreateUser { name: user(name), role, salt, iterations, secret })
    }

    fn grant(&mut self, name: &str, object: &Object, role: Option<Role>) -> Outcome {
        let object = object.clone();
        self.access(AccessChange::Grant { user: user(name), object, role })
    }

    fn may(&self, name: &str, dataset: DatasetKey, role: Role) -> bool {
        let record = catalog::user(&self.store, &user(name)).expect("reads").expect("is there");
        record.rights().on_dataset(dataset, role)
    }
}

#[test]
fn a_role_on_a_dataset_ends_with_it_and_the_next_of_its_name_is_another_one() {
    let mut machine = Machine::new();
    let first = machine.register("people");
    assert_eq!(machine.create("ada", None), CHANGED);
    assert!(!machine.may("ada", first, Role::Reader));
    assert_eq!(machine.grant("ada", &Object::Dataset(first), Some(Role::Writer)), CHANGED);
    assert!(machine.may("ada", first, Role::Writer));
    assert_eq!(machine.run(Command::Drop(Drop { dataset: first })), Outcome::Dropped);
    let second = machine.register("people");
    assert!(!machine.may("ada", second, Role::Reader));
    let record = catalog::user(&machine.store, &user("ada")).expect("reads").expect("is there");
    assert!(record.grants.is_empty(), "{record:?}");
    let gone = machine.grant("ada", &Object::Dataset(first), Some(Role::Reader));
    assert_rejected(gone, &format!("table with ID {first} does not exist"));
}

#[test]
fn from_format_14_a_new_user_closes_the_sessions_of_the_last_one_of_its_name() {
    for (format, is_closed) in [(13, false), (14, true)] {
        let mut machine = Machine::new();
        machine.run(Command::Maintenance(alluvium_types::Maintenance::RaiseFormat { format }));
        let sessions = ["ada", "bo"].map(|name| {
            assert_eq!(machine.create(name, None), CHANGED);
            let open = OpenSessionOf { user: user(name), ttl_ms: 0 };
            machine.run(Command::OpenSessionOf(open));
            SessionId(machine.last().0)
        });
        assert_eq!(machine.access(AccessChange::DropUser { name: user("ada") }), CHANGED);
        assert_eq!(machine.create("ada", None), CHANGED);
        let owners = sessions.map(|id| catalog::session_owner(&machine.store, id).expect("reads"));
        assert_eq!(owners, [(!is_closed).then(|| user("ada")), Some(user("bo"))], "{format}");
    }
}

#[test]
fn a_role_on_a_view_ends_with_it_and_is_not_one_to_write() {
    let mut machine = Machine::new();
    machine.register("people");
    assert_eq!(machine.create("ada", None), CHANGED);
    let view = Object::View("public".parse().expect("legal"));
    let none = machine.grant("ada", &view, Some(Role::Reader));
    assert_rejected(none, "view \"public\" does not exist");
    let put = |machine: &mut Machine| {
        let column = ViewColumn { name: "id".to_owned(), source: "id".to_owned(), redaction: None };
        let base = "people".parse().expect("legal");
        let definition = ViewDefinition { base, columns: vec![column], filter: None };
        let (name, hash_key) = ("public".parse().expect("legal"), [0; 32]);
        machine.run(Command::PutView(PutView { name, definition, hash_key, replaces: true }))
    };
    put(&mut machine);
    let written = machine.grant("ada", &view, Some(Role::Writer));
    let read_only =
        "illegal access command: a view can only be read: it is changed by what it is over";
    assert_rejected(written, read_only);
    assert_eq!(machine.grant("ada", &view, Some(Role::Reader)), CHANGED);
    let name: alluvium_types::DatasetName = "public".parse().expect("legal");
    let reads = |machine: &Machine| {
        let record = catalog::user(&machine.store, &user("ada")).expect("reads").expect("there");
        record.rights().on_view(&name, Role::Reader)
    };
    put(&mut machine);
    assert!(reads(&machine), "it is the same view, defined anew");
    machine.run(Command::DropView(DropView { name: name.clone() }));
    put(&mut machine);
    assert!(!reads(&machine), "it is another view");
}

#[test]
fn the_last_administrator_with_a_secret_stays_one() {
    let mut machine = Machine::new();
    assert_eq!(machine.create("root", Some(Role::Admin)), CHANGED);
    assert_eq!(machine.create("ada", Some(Role::Writer)), CHANGED);
    let last = "user \"root\" is the last administrator with a password or token";
    let drop = || AccessChange::DropUser { name: user("root") };
    let demote = || AccessChange::SetRole { user: user("root"), role: Some(Role::Writer) };
    let first = || "first".parse().expect("legal");
    let silence = || AccessChange::DropSecret { user: user("root"), name: first() };
    for change in [drop(), demote(), silence()] {
        assert_rejected(machine.access(change), last);
    }
    let promote = AccessChange::SetRole { user: user("ada"), role: Some(Role::Admin) };
    assert_eq!(machine.access(promote), CHANGED);
    assert_eq!(machine.access(silence()), CHANGED);
    let other = AccessChange::DropUser { name: user("ada") };
    assert_rejected(
        machine.access(other),
        "user \"ada\" is the last administrator with a password or token",
    );
    assert_eq!(machine.access(drop()), CHANGED);
}

#[test]
fn users_and_secrets_are_told_apart_by_name_and_are_few() {
    let mut machine = Machine::new();
    assert_eq!(machine.create("ada", None), CHANGED);
    assert_rejected(machine.create("ada", None), "user \"ada\" already exists");
    let put = |name: &str| AccessChange::PutSecret { user: user("ada"), secret: secret(name) };
    for name in ["first", "b", "c", "d", "e", "f", "g", "h"] {
        assert_eq!(machine.access(put(name)), CHANGED);
    }
    let many = "illegal access command: a user has at most 8 secrets";
    assert_rejected(machine.access(put("i")), many);
    let drop = |name: &str| AccessChange::DropSecret {
        user: user("ada"),
        name: name.parse().expect("legal"),
    };
    assert_rejected(
        machine.access(drop("i")),
        "illegal access command: the user has no secret \"i\"",
    );
    assert_eq!(machine.access(drop("b")), CHANGED);
    let nobody = AccessChange::DropUser { name: user("bob") };
    assert_rejected(machine.access(nobody), "user \"bob\" does not exist");
    let object = Object::Dataset(machine.register("people"));
    let admin = "illegal access command: an admin is one on everything";
    assert_rejected(machine.grant("ada", &object, Some(Role::Admin)), admin);
}

#[test]
fn a_user_has_one_role_on_a_thing_and_keeps_those_on_others() {
    let mut machine = Machine::new();
    let (first, second) = (machine.register("a"), machine.register("b"));
    assert_eq!(machine.create("ada", None), CHANGED);
    assert_eq!(machine.grant("ada", &Object::Dataset(first), Some(Role::Writer)), CHANGED);
    assert_eq!(machine.grant("ada", &Object::Dataset(second), Some(Role::Writer)), CHANGED);
    assert_eq!(machine.grant("ada", &Object::Dataset(first), Some(Role::Reader)), CHANGED);
    assert!(machine.may("ada", first, Role::Reader) && !machine.may("ada", first, Role::Writer));
    assert!(machine.may("ada", second, Role::Writer));
    let record = catalog::user(&machine.store, &user("ada")).expect("reads").expect("there");
    assert_eq!((record.grants.len(), record.changed_at), (2, machine.last()));
}

#[test]
fn a_user_has_roles_on_as_many_things_as_the_limit_says() {
    let (mut machine, many) = (Machine::new(), limits::GRANTS_MAX);
    assert_eq!(machine.create("ada", None), CHANGED);
    let named = |number| machine.envelope(Command::Register(register(&format!("d{number}"))));
    let registers: Vec<_> = (0..=many).map(named).collect();
    let answers = machine.send_all(&registers);
    let granted = answers.into_iter().map(|answer| match answer.outcome {
        Outcome::Registered { dataset, .. } => {
            let (user, object) = (user("ada"), Object::Dataset(dataset));
            let role = Some(Role::Reader);
            machine.envelope(Command::Access(AccessChange::Grant { user, object, role }))
        }
        other => panic!("{other:?}"),
    });
    let granted: Vec<_> = granted.collect();
    let mut answers = machine.send_all(&granted);
    let last = answers.pop().expect("there are some").outcome;
    assert!(answers.iter().all(|answer| answer.outcome == CHANGED));
    assert_rejected(last, "illegal access command: a user has a role on at most 512 things");
}
