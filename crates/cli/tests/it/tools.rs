//! dbt, `pg_dump` and other PostgreSQL tools on three nodes (`tests/tools`).

mod slow {
    use std::path::Path;
    use std::process::Command;

    use crate::support::Ran;

    #[test]
    fn the_usual_tools_work_unmodified() {
        let python = std::env::var("ALLUVIUM_PYTHON").expect("`cargo xtask test --all` sets it");
        let mut command = Command::new(Path::new(&python).with_file_name("../tools/bin/python"));
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/tools/run.py"));
        command.arg(env!("CARGO_BIN_EXE_alluvium")).env("PYTHONDONTWRITEBYTECODE", "1");
        Ran::of(command.output().expect("starts")).ok();
    }
}
