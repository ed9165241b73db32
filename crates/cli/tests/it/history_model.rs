//! The history features, compared with models: in random steps (`tests/history`), and crossed with
//! each kind of definition change (`tests/matrix`).

use std::path::Path;
use std::process::Command;

use crate::support::Ran;

fn check(options: &str) {
    run("history", options);
}

fn run(suite: &str, options: &str) {
    let python = std::env::var("ALLUVIUM_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let mut command = Command::new(python);
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../tests/{suite}/run.py")));
    command.args(["--binary", env!("CARGO_BIN_EXE_alluvium")]).args(options.split(' '));
    Ran::of(command.env("PYTHONDONTWRITEBYTECODE", "1").output().expect("starts")).ok();
}

#[test]
fn a_lake_equals_its_model_after_random_steps() {
    check("--seed 1 --seeds 5 --jobs 3");
}

#[test]
fn every_kind_of_change_is_in_the_matrix_and_a_sample_of_its_cells_passes() {
    run("matrix", "--seed 1");
}

mod slow {
    #[test]
    fn the_matrix_passes_for_change_first_and_sealed() {
        super::run("matrix", "--all --only /change_first/sealed$");
    }

    #[test]
    fn the_matrix_passes_for_change_first_and_unsealed() {
        super::run("matrix", "--all --only /change_first/unsealed$");
    }

    #[test]
    fn the_matrix_passes_for_feature_first_and_sealed() {
        super::run("matrix", "--all --only /feature_first/sealed$");
    }

    #[test]
    fn the_matrix_passes_for_feature_first_and_unsealed() {
        super::run("matrix", "--all --only /feature_first/unsealed$");
    }

    #[test]
    fn a_lake_equals_its_model_with_files_by_reference_and_distribution_forced() {
        super::check("--seed 50 --seeds 2 --jobs 2 --nodes 3 --scale-out --tiny-writes");
    }

    #[test]
    fn a_lake_equals_its_model_with_more_seeds_and_on_three_nodes() {
        super::check("--seed 10 --seeds 14 --jobs 4");
        super::check("--seed 30 --seeds 2 --jobs 2 --nodes 3");
    }

    #[test]
    fn a_lake_equals_its_model_when_every_write_is_large() {
        super::check("--seed 40 --seeds 6 --jobs 3 --tiny-writes");
    }
}
