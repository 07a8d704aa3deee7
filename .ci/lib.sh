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
source "$root/.ci/lib/dependencies.sh"
# Most processes of tests end before a huge page has repaid its zeroing.
export MIMALLOC_ALLOW_THP=0
# Packages are installed without bytecode. With this set, every process would compile its imports again.
unset PYTHONDONTWRITEBYTECODE

# Runs an installation, unless the same one has succeeded before.
once() {
  local stamp
  stamp=$cache/installed/$(echo "$*" | cksum | cut -d' ' -f1)
  [ -e "$stamp" ] || { "$@" && echo "$*" >"$stamp"; }
}

# Lets `once` install again into a folder of the cache that has been deleted.
forget_if_deleted() {
  [ -d "$cache/$1" ] || { grep -rlZF "$cache/$1" "$cache/installed" || true; } | xargs -0 rm -f
}

# conda_forge NAME PACKAGE...: installs programs in $cache/NAME/bin.
conda_forge() {
  forget_if_deleted "$1"
  once micromamba create --quiet --yes --prefix "$cache/$1" --channel conda-forge "${@:2}" >/dev/null
}

# venv NAME PACKAGE...: installs packages in the Python environment $cache/NAME. Options go to pip.
venv() {
  # The cache may hold an environment of another Python.
  [ "$("$cache/$1/bin/python" --version 2>&1)" = "$(python3 --version)" ] || rm -rf "${cache:?}/$1"
  forget_if_deleted "$1"
  once python3 -m venv "$cache/$1" &&
    once "$cache/$1/bin/pip" install --quiet --disable-pip-version-check "${@:2}"
}

# Puts a JDK on the PATH, if there is none.
need_java() {
  command -v javac >/dev/null || { conda_forge jdk openjdk=25 && PATH=$PATH:$cache/jdk/bin; }
}

# Puts PostgreSQL's server on the PATH.
need_postgres() {
  local folder
  # PostgreSQL does not run as root, and no other account can read root's cache.
  if [ "$(id -u)" = 0 ] && ! compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null; then
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -qqy --no-install-recommends postgresql >/dev/null
  fi
  for folder in /usr/lib/postgresql/*/bin; do PATH=$folder:$PATH; done
  command -v initdb >/dev/null || { conda_forge postgres/server postgresql=15 && PATH=$cache/postgres/server/bin:$PATH; }
}

# Puts cargo-nextest on the PATH, if there is none. Fails where it cannot be installed.
need_nextest() {
  command -v cargo-nextest >/dev/null ||
    { command -v micromamba >/dev/null && conda_forge nextest cargo-nextest && PATH=$PATH:$cache/nextest/bin; }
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

# Sets SHOAL to the binary under test: the one that it names already, or else a dev build.
binary_under_test() {
  [ -n "${SHOAL:-}" ] || { restore_dependencies && (cd "$root" && cargo build --quiet); }
  SHOAL=$(realpath "$(command -v "${SHOAL:-$target/debug/shoal}")")
  export SHOAL
}
