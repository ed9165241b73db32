//! What the README shows, done as it is written, and the clients that it names, against a server in a process of its own.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::{Lake, Ran};

fn root() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    root.canonicalize().expect("the crate is in the repository")
}

/// Returns the commands under the heading that says to try it, one text for each block.
fn shown() -> Vec<String> {
    let readme = std::fs::read_to_string(root().join("README.md")).expect("reads");
    let (_, shown) = readme.split_once("\n## Try it\n").expect("there is such a heading");
    let blocks = shown.split("```sh\n").skip(1);
    blocks.map(|block| block.split("```").next().expect("a part").to_owned()).collect()
}

/// Runs commands where the README has them run, with this build of the program.
fn run(commands: &str, home: &Path) -> String {
    let program = Path::new(env!("CARGO_BIN_EXE_alluvium")).parent().expect("a directory");
    let path = format!("{}:{}", program.display(), std::env::var("PATH").expect("there is one"));
    let mut shell = Command::new("bash");
    shell.args(["-euo", "pipefail", "-c", commands]).current_dir(root());
    shell.env_clear().env("HOME", home).env("USER", "ada").env("PATH", path);
    Ran::of(shell.output().expect("it starts")).ok()
}

#[test]
fn what_the_readme_shows_works_as_it_is_written() {
    let mut lake = Lake::embedded();
    let blocks = shown();
    let alone = blocks[0].replace("/tmp/lake", &lake.dir());
    let said = run(&alone, lake.root());
    assert!(2 <= said.matches("200000").count(), "appended, and there at that index: {said}");

    lake.start_server_with(&["--postgres", "127.0.0.1:0"]);
    let server = lake.server.as_ref().expect("it runs");
    let postgres = server.announced["postgres"].as_str().expect("a URL");
    let port = postgres.rsplit(':').next().expect("a port");
    let here = |commands: &str| {
        let lines = commands.lines().filter(|line| !line.starts_with("alluvium serve"));
        let commands = lines.collect::<Vec<_>>().join("\n");
        let commands = commands.replace("http://127.0.0.1:7171", &server.url);
        commands.replace("@127.0.0.1/", &format!("@127.0.0.1:{port}/"))
    };
    let served = run(&here(&blocks[1]), lake.root());
    assert!(served.contains("(1 row)"), "psql shows a count: {served}");
    let by_http = blocks.iter().find(|block| block.starts_with("curl")).expect("it is shown");
    assert!(run(&here(by_http), lake.root()).contains("\"rows\":[{"), "curl has one, too");
}

#[test]
fn the_drivers_that_the_documentation_names_work_with_a_server_that_was_started_by_hand() {
    let python = std::env::var("ALLUVIUM_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let client = |name: &str| root().join("tests/integration/clients").join(name);
    let java = ["-cp", "/usr/share/java/postgresql.jar"].map(str::to_owned).to_vec();
    let clients = [
        (python.as_str(), Vec::new(), "python.py", "postgres"),
        (python.as_str(), Vec::new(), "flight.py", "listening"),
        ("java", java, "Jdbc.java", "postgres"),
    ];
    for (program, arguments, name, port) in clients {
        // Each wants a lake without anything in it.
        let mut lake = Lake::embedded();
        lake.start_server_with(&["--postgres", "127.0.0.1:0"]);
        let announced = &lake.server.as_ref().expect("it runs").announced[port];
        let port = announced.as_str().and_then(|url| url.rsplit(':').next()).expect("a port");
        let mut driver = Command::new(program);
        let driver = driver.args(arguments).arg(client(name)).arg(port);
        assert_eq!(Ran::of(driver.output().expect("it starts")).ok(), "all is well\n", "{name}");
    }
}
