"""Runs the mutants that cargo-mutants lists, all of them from one build.

cargo-mutants builds the crate once for each mutant, which takes hours for a thousand. Here each mutant lies behind a switch in one
copy of the source: `a < b` becomes "if mutant 7 is on, `a <= b`, else `a < b`". The copy is built once, a run of the tests with all
switches off says which test comes by which mutant, and then each mutant has to survive only those. What does not compile behind a
switch, such as a number in a constant, is built alone in the end, and has to survive all tests.

    cargo mutants --list --json -p alluvium-wal > wal.json
    python tests/mutants/run.py alluvium-wal wal.json /tmp/mutants

It needs tree-sitter and tree-sitter-rust. MUTANTS_JOBS says how many run side by side, MUTANTS_SKIP is a regular expression of tests to
leave out, MUTANTS_SECONDS the processor time that each may take at least; MUTANTS_ALONE=1 runs only those that are built alone. It writes only below the last argument. Invariant:
with all switches off the copy does what the source does, and its tests pass.
"""

import collections
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import threading
import time

import tree_sitter
import tree_sitter_rust

RUST = tree_sitter.Parser(tree_sitter.Language(tree_sitter_rust.language()))
COMPARISONS = ("==", "!=", "<", ">", "<=", ">=")
# Around what a switch adds, with its numbers, until it is known where that lies in the copy.
OPEN, CLOSE = "\x01", "\x02"
# A mutant that takes this much longer than the tests did without it does not end.
SLOWER = 10
CPU_SECONDS_MIN = int(os.environ.get("MUTANTS_SECONDS", 10))
WALL_SECONDS = 600
# Tests that take longer run alone, after the others.
SLOW_SECONDS = 0.2
# Tests to leave out, as a regular expression.
SKIP = re.compile(os.environ.get("MUTANTS_SKIP", "$^"))
ONLY_ALONE = bool(os.environ.get("MUTANTS_ALONE"))
# A value of a type that has no default does not compile without a switch either.
NO_DEFAULT = "E0277"
JOBS = int(os.environ.get("MUTANTS_JOBS", os.cpu_count()))

LINTS = "#![allow(warnings, arithmetic_overflow, unconditional_panic)]\n"
SWITCH = """
/// Says whether a mutant is on, and writes down that a test came by it.
pub(crate) fn mutant(number: usize) -> bool {
    use std::sync::atomic::{AtomicBool, Ordering};
    static ON: std::sync::LazyLock<usize> =
        std::sync::LazyLock::new(|| std::env::var("MUTANT").map_or(0, |text| text.parse().unwrap()));
    static SEEN: [AtomicBool; COUNT] = [const { AtomicBool::new(false) }; COUNT];
    if !SEEN[number].swap(true, Ordering::Relaxed) && let Ok(path) = std::env::var("MUTANTS_SEEN") && !path.is_empty() {
        use std::io::Write as _;
        let mut file = std::fs::OpenOptions::new().create(true).append(true).open(path).unwrap();
        file.write_all(format!("{number}\\n").as_bytes()).unwrap();
    }
    *ON == number
}
"""


class Switches:
    """The source of one file with its mutants behind switches."""

    def __init__(self, source, mutants):
        self.source = source
        self.lines = source.split(b"\n")
        self.begins = [0]
        for line in self.lines:
            self.begins.append(self.begins[-1] + len(line) + 1)
        self.at = collections.defaultdict(list)
        for number, mutant in mutants:
            self.at[self.place(mutant["span"]["start"]), mutant["genre"]].append((number, mutant))
        self.placed = set()

    def place(self, position):
        line = self.lines[position["line"] - 1].decode()
        return self.begins[position["line"] - 1] + len(line[: position["column"] - 1].encode())

    def text(self):
        return self.emit(RUST.parse(self.source).root_node)

    def take(self, node, genre):
        """Returns the mutants of a genre that begin where a node does."""
        found = self.at.get((node.start_byte, genre), [])
        self.placed.update(number for number, _ in found)
        return found

    def emit(self, node):
        """Returns the text of a node, its mutants and those within it behind switches."""
        rule = getattr(self, "emit_" + node.type, None)
        return (rule and rule(node)) or self.plain(node)

    def plain(self, node, instead=None):
        parts, end = [], node.start_byte
        for child in node.children:
            parts.append(self.source[end : child.start_byte].decode())
            given = (instead or {}).get(child.id)
            parts.append(self.emit(child) if given is None else given)
            end = child.end_byte
        parts.append(self.source[end : node.end_byte].decode())
        return "".join(parts)

    def emit_block(self, node):
        returned = node.parent.child_by_field_name("return_type")
        # A second `return` would settle what an opaque type is.
        if node.parent.type != "function_item" or (returned and returned.text.startswith(b"impl ")):
            return None
        first = next((child for child in node.named_children if "comment" not in child.type), None)
        found = self.take(first, "FnValue") if first else []
        if not found:
            return None
        returns = "".join(marked([(n, m)], f"if {on(n)} {{ return {m['replacement']}; }} ") for n, m in found)
        return self.plain(node, {node.children[0].id: "{ " + returns})

    def emit_binary_expression(self, node):
        left, operator, right = (node.child_by_field_name(name) for name in ("left", "operator", "right"))
        found = self.take(operator, "BinaryOperator")
        if not found:
            return None
        sign, one, two = operator.text.decode(), self.emit(left), self.emit(right)
        if sign in ("&&", "||"):
            (number, _), = found
            same = "==" if sign == "&&" else "!="
            return marked(found, f"({{ let __l = {one}; if __l {same} {on(number)} {{ __l }} else {{ {two} }} }})")
        values = ("*__l", "*__r") if sign in COMPARISONS else ("__l", "__r")
        pair = f"(&({one}), &({two}))" if sign in COMPARISONS else f"({one}, {two})"
        return marked(found, f"(match {pair} {{ (__l, __r) => {choice(found, sign, *values)} }})")

    def emit_compound_assignment_expr(self, node):
        left, operator, right = (node.child_by_field_name(name) for name in ("left", "operator", "right"))
        found = self.take(operator, "BinaryOperator")
        if not found:
            return None
        place, value = left.text.decode(), self.emit(right)
        return marked(found, f"{{ let __r = {value}; {choice(found, operator.text.decode(), place, '__r')} }}")

    def emit_unary_expression(self, node):
        found = self.take(node, "UnaryOperator")
        if not found:
            return None
        (number, _), = found
        sign, value = node.children[0].text.decode(), self.emit(node.children[-1])
        return marked(found, f"(match ({value}) {{ __l => if {on(number)} {{ __l }} else {{ {sign}__l }} }})")

    def emit_match_pattern(self, node):
        guard = node.child_by_field_name("condition")
        found = self.take(guard, "MatchArmGuard") if guard else self.take(node.parent, "MatchArm")
        if not found:
            return None
        if not guard:
            return self.plain(node) + marked(found, f" if !{on(found[0][0])}")
        always = [on(number) for number, mutant in found if mutant["replacement"] == "true"]
        never = ["!" + on(number) for number, mutant in found if mutant["replacement"] == "false"]
        text = " || ".join([*always, "(" + " && ".join([*never, f"({self.emit(guard)})"]) + ")"])
        return self.plain(node, {guard.id: marked(found, f"({text})")})

    def emit_field_initializer(self, node):
        value = node.child_by_field_name("value")
        return self.field(node, node.child_by_field_name("field").text.decode(), self.emit(value))

    def emit_shorthand_field_initializer(self, node):
        return self.field(node, node.text.decode(), node.text.decode())

    def field(self, node, name, value):
        base = next((child.text.decode() for child in node.parent.children if child.type == "base_field_initializer"), "")
        rest = base.removeprefix("..")
        # It is evaluated twice, so it must not move anything.
        found = self.take(node, "StructField") if re.fullmatch(r"[\w.]+(\(\))?", rest) else []
        if not found:
            return None
        return f"{name}: " + marked(found, f"if {on(found[0][0])} {{ ({rest}).{name}.clone() }} else {{ {value} }}")


def on(number):
    return f"crate::mutant({number})"


def marked(found, text):
    numbers = ",".join(str(number) for number, _ in found)
    return f"{OPEN}{numbers};{text}{CLOSE}"


def choice(found, sign, left, right):
    """Returns the expression with the operator of the mutant that is on, or its own."""
    others = "".join(f"if {on(n)} {{ {left} {m['replacement']} {right} }} else " for n, m in found)
    return others + f"{{ {left} {sign} {right} }}"


def unmarked(text):
    """Returns the text without the marks, and where each set of numbers was: begin, end, numbers."""
    parts, places, stack, length = [], [], [], 0
    position = 0
    while position < len(text):
        char = text[position]
        if char == OPEN:
            end = text.index(";", position)
            stack.append((length, [int(number) for number in text[position + 1 : end].split(",")]))
            position = end + 1
        elif char == CLOSE:
            begin, numbers = stack.pop()
            places.append((begin, length, numbers))
            position += 1
        else:
            end = min((at for at in (text.find(OPEN, position), text.find(CLOSE, position)) if at >= 0), default=len(text))
            parts.append(text[position:end])
            length += len(parts[-1].encode())
            position = end
    return "".join(parts), places


class Copy:
    """The copy of the repository in which the mutants are."""

    def __init__(self, package, listed, work):
        self.package, self.work, self.tree = package, work, work / "tree"
        self.root = pathlib.Path.cwd()
        self.mutants = dict(enumerate(listed, start=1))
        self.folder = listed[0]["file"].split("/src/")[0]
        self.known = work / "left.json"
        known = json.loads(self.known.read_text()) if self.known.exists() else {}
        self.left = {number: known[mutant["name"]] for number, mutant in self.mutants.items() if mutant["name"] in known}
        names = subprocess.run(["git", "ls-files"], check=True, capture_output=True, text=True).stdout.splitlines()
        for name in {*names} - self.written():
            target = self.tree / name
            if pathlib.Path(name).is_file() and (not target.exists() or target.read_bytes() != pathlib.Path(name).read_bytes()):
                target.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(name, target)

    def written(self):
        """Returns the files that the copy has with switches."""
        return {f"{self.folder}/src/lib.rs", *(mutant["file"] for mutant in self.mutants.values())}

    def write(self):
        """Writes the sources with the mutants that are still in; returns where each lies."""
        files = collections.defaultdict(list)
        for number, mutant in self.mutants.items():
            files[mutant["file"]].append((number, mutant))
        places = {}
        for name in self.written():
            inside = [(number, mutant) for number, mutant in files[name] if number not in self.left]
            switches = Switches(pathlib.Path(name).read_bytes(), inside)
            text = switches.text()
            if name.endswith("/lib.rs"):
                text = LINTS + text + SWITCH.replace("COUNT", str(len(self.mutants) + 1))
            text, places[name] = unmarked(text)
            for number, _ in inside:
                if number not in switches.placed:
                    self.left[number] = "no place for a switch"
            target = self.tree / name
            if not target.exists() or target.read_text() != text:
                target.parent.mkdir(parents=True, exist_ok=True)
                target.write_text(text)
        return places

    def build(self):
        """Builds the tests; what does not compile is taken out, until all of it does. Returns the program."""
        while True:
            places = self.write()
            program, errors = self.compile()
            self.known.write_text(json.dumps({self.mutants[number]["name"]: why for number, why in self.left.items()}))
            if program:
                return program
            count = len(self.left)
            for error in errors:
                self.take_out(places, error)
            print(f"{len(self.left)} of {len(self.mutants)} do not compile behind a switch", flush=True)
            if len(self.left) == count:
                sys.exit("".join(error["rendered"] for error in errors)[:5000])

    def build_alone(self, mutant):
        """Builds the tests with one mutant and no switches. Returns the program, if it compiles."""
        for name in self.written():
            source = (self.root / name).read_bytes()
            if (self.tree / name).read_bytes() != source:
                (self.tree / name).write_bytes(source)
        subprocess.run(["patch", "--silent", self.tree / mutant["file"]], input=mutant["diff"], check=True, text=True)
        return self.compile()[0]

    def compile(self):
        """Returns the program of the tests, or the errors of the compiler."""
        command = ["cargo", "test", "--lib", "-p", self.package, "--no-run", "--message-format=json"]
        done = subprocess.run(command, cwd=self.tree, stdout=subprocess.PIPE, text=True)
        messages = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
        if done.returncode == 0:
            return next(m["executable"] for m in reversed(messages) if m.get("executable")), []
        told = [m["message"] for m in messages if m["reason"] == "compiler-message"]
        return None, [message for message in told if message["level"] == "error"]

    def take_out(self, places, error):
        code = (error.get("code") or {}).get("code", "")
        for span in [span for span in error["spans"] if span["is_primary"]]:
            around = [
                (end - begin, numbers)
                for begin, end, numbers in places.get(span["file_name"], [])
                if begin <= span["byte_start"] and span["byte_end"] <= end
            ]
            for number in min(around, default=(0, []))[1]:
                self.left[number] = f"{code} {error['message']}"


def run(program, tests, number, cpu_seconds, seen=""):
    """Runs tests with a mutant on. Returns what became of it, `lives` or how it was found, and the processor time."""
    environment = {**os.environ, "MUTANT": str(number), "MUTANTS_SEEN": str(seen), "RUST_BACKTRACE": "0"}
    limited = ["sh", "-c", 'ulimit -t "$0" && exec "$@"', str(cpu_seconds), program, "--exact", *tests]
    child = subprocess.Popen(limited, env=environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    # Not `child.kill`, which may take the status that tells the processor time.
    timer = threading.Timer(WALL_SECONDS, os.kill, (child.pid, signal.SIGKILL))
    timer.start()
    failed = next((line.split()[1] for line in child.stdout if line.startswith("test ") and line.endswith("... FAILED\n")), None)
    if failed:
        os.kill(child.pid, signal.SIGKILL)
    _, status, usage = os.wait4(child.pid, 0)
    child.returncode = os.waitstatus_to_exitcode(status)
    timer.cancel()
    seconds = usage.ru_utime + usage.ru_stime
    if failed:
        return f"found by {failed}", seconds
    if child.returncode in (-signal.SIGKILL, -signal.SIGXCPU):
        return "found: it does not end", seconds
    return ("lives" if child.returncode == 0 else f"found: exit code {child.returncode}"), seconds


def coverage(program, work, pool):
    """Runs each test alone. Returns the tests that come by each mutant, and the processor time of each test."""
    listed = subprocess.run([program, "--list"], check=True, capture_output=True, text=True).stdout
    tests = [line.removesuffix(": test") for line in listed.splitlines() if line.endswith(": test") and not SKIP.search(line)]
    reached, seconds = collections.defaultdict(list), {}

    def alone(test):
        seen = work / f"seen-{test.replace(':', '-')}"
        seen.write_text("")
        became, seconds[test] = run(program, [test], 0, 3600, seen)
        return test, became, {int(line) for line in seen.read_text().split()}

    for test, became, numbers in pool.map(alone, tests):
        if became != "lives":
            sys.exit(f"{test} without a mutant: {became}")
        for number in numbers:
            reached[number].append(test)
    return reached, seconds


def judge(program, tests, seconds, number):
    """Runs the tests that come by a mutant: the quick ones together, then each of the slow ones."""
    tests = sorted(tests, key=seconds.get)
    quick = [test for test in tests if seconds[test] < SLOW_SECONDS]
    for some in [quick, *([test] for test in tests[len(quick) :])]:
        if some:
            became, _ = run(program, some, number, CPU_SECONDS_MIN + int(SLOWER * sum(seconds[test] for test in some)))
            if became != "lives":
                return became
    return "lives" if tests else "lives: no test comes by"


def main():
    package, listed, work = sys.argv[1], json.loads(pathlib.Path(sys.argv[2]).read_text()), pathlib.Path(sys.argv[3]).resolve()
    work.mkdir(parents=True, exist_ok=True)
    copy = Copy(package, listed, work)
    program = copy.build()
    # As cargo runs them.
    os.chdir(copy.tree / copy.folder)
    os.environ["CARGO_MANIFEST_DIR"] = os.getcwd()
    with concurrent.futures.ThreadPoolExecutor(JOBS) as pool:
        reached, seconds = coverage(program, work, pool)
        slowest = sorted(seconds, key=seconds.get)[-5:]
        print(f"{len(seconds)} tests, {sum(seconds.values()):.0f} s;", *(f"{t} {seconds[t]:.1f}" for t in slowest), flush=True)

        counts = collections.Counter()
        with open(work / "report.txt", "w") as report:

            def tell(number, became):
                counts[became.split()[0].rstrip(":")] += 1
                print(f"{became}\t{copy.mutants[number]['name']}", file=report, flush=True)

            switched = [number for number in copy.mutants if number not in copy.left and not ONLY_ALONE]
            for number, became in zip(switched, pool.map(lambda it: judge(program, reached[it], seconds, it), switched)):
                tell(number, became)
            for number, why in sorted(copy.left.items()):
                program = None if why.startswith(NO_DEFAULT) else copy.build_alone(copy.mutants[number])
                tell(number, judge(program, list(seconds), seconds, 0) if program else "unviable")
    print(dict(counts))


if __name__ == "__main__":
    started = time.monotonic()
    main()
    print(f"{(time.monotonic() - started) / 60:.0f} minutes")
