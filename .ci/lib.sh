# shellcheck shell=bash
# What the scripts of this folder share: the cache, installations, and the binary under test.
#
# The cache outlasts a checkout, and may be deleted at any time. It holds compiled
# dependencies, Python environments and servers.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
target=$(cd "$root" && realpath -m "${CARGO_TARGET_DIR:-target}")
cache=$(realpath -m "${SHOAL_BUILD_CACHE:-${XDG_CACHE_HOME:-$(echo ~)/.cache}/shoal-build}")
mkdir -p "$cache/installed"

# Runs an installation, unless the same one has succeeded before.
once() {
  local stamp
  stamp=$cache/installed/$(echo "$*" | cksum | cut -d' ' -f1)
  [ -e "$stamp" ] || { "$@" && echo "$*" >"$stamp"; }
}

# conda_forge NAME PACKAGE...: installs programs in $cache/NAME/bin.
conda_forge() {
  once micromamba create --quiet --yes --prefix "$cache/$1" --channel conda-forge "${@:2}" >/dev/null
}

# venv NAME PACKAGE...: installs packages in the Python environment $cache/NAME. Options go to pip.
venv() {
  once python3 -m venv "$cache/$1" &&
    once "$cache/$1/bin/pip" install --quiet --disable-pip-version-check "${@:2}"
}

# Puts a JDK on the PATH, if there is none.
need_java() {
  command -v javac >/dev/null || { conda_forge jdk openjdk=17 && PATH=$PATH:$cache/jdk/bin; }
}

# Ends a script that was called with --install, which asks for its installations alone.
end_if_only_installing() {
  [ "${1:-}" != --install ] || exit 0
}

# Fails in CI. Elsewhere it says what is not tested, and why.
skip() {
  [ -z "${CI:-}" ] || { echo "error: CI may not skip $1" >&2 && exit 1; }
  echo "skipped: $1" >&2
}

# Copies compiled dependencies from one target folder to another. Our own crates stay behind:
# cargo tells by file times whether they are fresh, and would take another checkout's for ours.
copy_dependencies() {
  mkdir -p "$2/debug"
  (cd "$1/debug" && find .fingerprint build deps -mindepth 1 -maxdepth 1 -print0 |
    grep -zvE "/(lib)?($(our_targets))-[0-9a-f]{16}" |
    xargs -0r cp --archive --update --reflink=auto --parents --target-directory "$2/debug")
}

# The names of our packages and of what they build, as a regular expression.
our_targets() {
  (cd "$root" && cargo metadata --no-deps --format-version 1) | python3 -c '
import json, sys
packages = json.load(sys.stdin)["packages"]
names = {part["name"] for package in packages for part in [package, *package["targets"]]}
print("|".join(sorted(names | {name.replace("-", "_") for name in names})))'
}

# Where the dependencies of this compiler are kept.
kept_dependencies() {
  echo "$cache/dependencies-$(cd "$root" && rustc --version --verbose | cksum | cut -d' ' -f1)"
}

# Gives a fresh checkout the dependencies that an earlier one has compiled.
restore_dependencies() {
  [ -d "$target/debug/deps" ] || [ ! -d "$(kept_dependencies)" ] || copy_dependencies "$(kept_dependencies)" "$target"
}

# Keeps the compiled dependencies for the next checkout. A copy that is interrupted is not used.
keep_dependencies() {
  local kept
  kept=$(kept_dependencies)
  rm -rf "$cache"/dependencies-*
  copy_dependencies "$target" "$kept.partial" && mv "$kept.partial" "$kept"
}

# Sets SHOAL to the binary under test: the one that it names already, or else a dev build.
binary_under_test() {
  [ -n "${SHOAL:-}" ] || { restore_dependencies && (cd "$root" && cargo build --quiet); }
  SHOAL=$(realpath "$(command -v "${SHOAL:-$target/debug/shoal}")")
  export SHOAL
}
