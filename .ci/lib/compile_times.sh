# shellcheck shell=bash
# Finds the crates that take longest to compile, from the reports that `cargo --timings` writes.

# Deletes the reports of earlier runs.
forget_compile_times() {
  rm -rf "$target/cargo-timings"
}

# Prints the ten slowest compilations since then. A crate that was fresh has no time.
print_slowest_crates() {
  python3 - "$target/cargo-timings" <<'PYTHON'
import json, pathlib, sys
units = []
for report in pathlib.Path(sys.argv[1]).glob("cargo-timing-*.html"):
    _, found, rest = report.read_text().partition("const UNIT_DATA = ")
    units += json.JSONDecoder().raw_decode(rest)[0] if found else []
print("\nThe slowest crates to compile, on the clock:")
for unit in sorted(units, key=lambda unit: -unit["duration"])[:10]:
    print(f"{unit['duration']:6.0f} s  {unit['name']} {unit['target'].strip()}".rstrip())
PYTHON
}
