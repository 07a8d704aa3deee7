# shellcheck shell=bash
# Compiled dependencies go from one checkout to the next, through the cache.
#
# Checkouts do not share a target folder: cargo tells by file times whether our own crates
# are fresh, and would take those of another checkout for ours.

# Gives a fresh checkout the dependencies that an earlier one has compiled. A copy that was interrupted is never used.
restore_dependencies() {
  local kept
  kept=$(kept_dependencies)
  [ ! -d "$target/debug/build" ] && [ -d "$kept" ] || return 0
  rm -rf "$target/partial" "$target/debug"
  # Another checkout may replace them meanwhile. Cargo then compiles them.
  if copy_dependencies "$kept" "$target/partial" && [ -d "$kept" ]; then mv "$target/partial/debug" "$target/debug"; fi
  rm -rf "$target/partial"
  # Cargo would take the patched crates of a fresh checkout as edited, and compile all that depends on them.
  [ "$(cat "$kept/patches" 2>/dev/null)" != "$(patches_checksum)" ] || find "$root/patches" -exec touch -t 200001010000 {} +
}

# Keeps the compiled dependencies for the next checkout. A copy that was interrupted is never used.
keep_dependencies() {
  local kept
  kept=$(kept_dependencies)
  [ "$(cat "$kept/patches" 2>/dev/null)" != "$(patches_checksum)" ] ||
    [ "$(dependencies_in "$kept")" != "$(dependencies_in "$target")" ] || return 0
  rm -rf "$cache"/dependencies-*
  copy_dependencies "$target" "$kept.partial" && patches_checksum >"$kept.partial/patches" && mv "$kept.partial" "$kept"
}

patches_checksum() {
  (cd "$root" && find patches -type f | sort | xargs cat | cksum)
}

# Where the dependencies of this compiler are kept.
kept_dependencies() {
  echo "$cache/dependencies-$(cd "$root" && rustc --version --verbose | cksum | cut -d' ' -f1)"
}

copy_dependencies() {
  mkdir -p "$2/debug"
  dependencies_in "$1" | (cd "$1/debug" && xargs -r cp --archive --reflink=auto --parents --target-directory "$2/debug")
}

# Lists what a target folder holds of other crates than ours.
dependencies_in() {
  (cd "$1/debug" && find build -mindepth 2 -maxdepth 2) | grep -vE "^build/($(our_names))/" | sort
}

# The names of our packages, as a regular expression.
our_names() {
  (cd "$root" && cargo metadata --no-deps --format-version 1) | python3 -c '
import json, sys
print("|".join(package["name"] for package in json.load(sys.stdin)["packages"]))'
}
