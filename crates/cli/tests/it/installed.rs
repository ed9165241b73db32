//! The binary as it is installed: outside the repository, with no settings.

use crate::support::{Lake, Ran, program};

#[test]
fn the_demonstration_needs_no_file_and_ends_with_a_lance_table() {
    let lake = Lake::embedded();
    let mut demo = program(lake.root());
    demo.env_remove("ALLUVIUM_SEGMENT_BYTES");
    let steps = Ran::of(
        demo.args(["demo", "--dialect", "postgresql", "-o", "json"]).output().expect("starts"),
    )
    .json();
    let steps = steps.as_array().expect("records");
    let told = steps.iter().filter(|step| step["result"] == "done");
    let told: Vec<&str> = told.map(|step| step["step"].as_str().expect("a name")).collect();
    let expected = "open register append query tombstone seal compact expire log crash recover \
                    restart verify lance stream view consumer end";
    let build = if cfg!(debug_assertions) { "build " } else { "" };
    assert_eq!(told.join(" "), format!("{build}{expected}"));
    assert!(steps.iter().any(|step| step["text"] == "count(*) returns 200,000"), "{steps:?}");

    let directory = lake.root().join(".cache/alluvium/demo").display().to_string();
    let mut show = program(lake.root());
    show.args(["sql", "SHOW dialect", "--data-dir", &directory]);
    assert!(Ran::of(show.output().expect("starts")).ok().contains("postgresql"));
    let mut export = program(lake.root());
    export.args(["export", "flights", "flights.parquet", "--data-dir", &directory]);
    Ran::of(export.output().expect("starts")).ok();
    let mut query = program(lake.root());
    query.args(["sql", "SELECT lance_location FROM system.datasets WHERE name = 'flights'"]);
    let found =
        Ran::of(query.args(["-o", "json", "--data-dir", &directory]).output().expect("starts"));
    let found = found.json();
    let location = found["rows"][0]["lance_location"].as_str().expect("a location");
    crate::export::python(&lake, &["same", "flights.parquet", location]);
}

#[test]
fn the_version_flag_prints_the_version_and_the_commit() {
    let lake = Lake::embedded();
    let printed = Ran::of(program(lake.root()).arg("--version").output().expect("starts")).ok();
    let commit = printed.strip_prefix(concat!("alluvium ", env!("CARGO_PKG_VERSION"), " ("));
    let commit = commit.and_then(|rest| rest.strip_suffix(")\n")).expect("name, version, commit");
    let is_checkout = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.git").exists();
    let is_hash = 7 <= commit.len() && commit.chars().all(|digit| digit.is_ascii_hexdigit());
    assert_eq!(is_hash, is_checkout, "{printed}");
}
