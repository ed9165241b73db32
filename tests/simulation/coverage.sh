#!/usr/bin/env bash
# Says how many lines of the product simulated clusters run: coverage.sh [SEEDS [JOBS]].
# It needs llvm-profdata and llvm-cov of rustc's version of LLVM (`rustup component add llvm-tools`), in PATH or in the toolchain.
set -euo pipefail

# Cargo calls this script in the place of rustc for the crates of the workspace, so that no library is built again.
if [[ -n "${ALLUVIUM_INSTRUMENT:-}" ]]; then
    exec "$@" -Cinstrument-coverage -Copt-level=1
fi

script=$(realpath "${BASH_SOURCE[0]}")
cd "$(dirname "$script")/../.."
PATH="$(rustc --print target-libdir)/../bin:$PATH"
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$HOME/.cache/alluvium/target}"
out="$CARGO_TARGET_DIR/coverage"
mkdir -p "$out"
llvm-cov --version >/dev/null

LLVM_PROFILE_FILE=/dev/null ALLUVIUM_INSTRUMENT=1 RUSTC_WORKSPACE_WRAPPER="$script" \
    cargo build --release --quiet --package alluvium-simulation
cp "$CARGO_TARGET_DIR/release/alluvium-simulation" "$out/simulation"

# A process for each job: threads would share their counters.
seeds=${1:-1000} jobs=${2:-2} running=()
rm -f "$out"/*.profraw
for ((job = 0; job < jobs; job++)); do
    LLVM_PROFILE_FILE="$out/$job.profraw" "$out/simulation" \
        --seed $((1 + job * (seeds / jobs))) --iterations $((seeds / jobs)) >"$out/$job.txt" &
    running+=($!)
done
for pid in "${running[@]}"; do wait "$pid"; done
llvm-profdata merge --sparse "$out"/*.profraw -o "$out/all.profdata"

# The simulated disk, and what only tests call, are in these crates and not in the product.
llvm-cov report "$out/simulation" --instr-profile "$out/all.profdata" \
    --ignore-filename-regex '/wal/src/sim/|/src/(fuzz|workload)[./]' >"$out/files.txt"
for part in wal/src raft/src crates/state-machine/src crates/materialize/src; do
    awk -v part="$part" 'index($1, part "/") && !index($1, "/simulation/") { all += $8; run += $8 - $9 }
        END { printf "%-26s %5d of %5d lines, %.1f%%\n", part, run, all, 100 * run / all }' "$out/files.txt"
done
echo "each file: $out/files.txt"
