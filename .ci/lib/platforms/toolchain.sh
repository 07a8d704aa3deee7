# shellcheck shell=bash
# Compiles for other platforms on x86-64 Debian. It follows .ci/lib.sh.
#
# Cargo builds the standard library from its source. That feature is unstable, so the results
# are fit for tests and not for releases.
cross_target=$target/platforms
cross_rust=$cache/platforms/rust

# debian_packages PACKAGE...: installs those that are missing.
debian_packages() {
  local package missing=()
  for package; do
    [ "$(dpkg-query -Wf '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
  done
  [ ${#missing[@]} != 0 ] || return 0
  if [ "$(id -u)" != 0 ]; then
    echo "error: packages are missing. Run: sudo apt-get install --no-install-recommends ${missing[*]}" >&2
    return 1
  fi
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -qqy --no-install-recommends "${missing[@]}" >/dev/null
}

need_cross_rust() {
  # Without its dependencies, Rust uses this machine's linker for build scripts.
  conda_forge platforms/rust --no-deps rust=1.100 rust-src=1.100 rust-std-x86_64-unknown-linux-gnu=1.100
}

# cross_cargo PLATFORM COMMAND ARGUMENT...: runs cargo in the current folder.
# The results are in $cross_target/PLATFORM/debug.
cross_cargo() {
  local crate options=(-Zbuild-std --target "$1" --target-dir "$cross_target")
  need_cross_rust
  # These tests move little data, so optimising the crates that carry rows would not pay.
  for crate in $(sed -n '/^\[profile.dev.package\]/,/^\[profile.release\]/s/ = { opt-level = "s".*//p' "$root/Cargo.toml"); do
    options+=(--config "profile.dev.package.$crate.opt-level=0")
  done
  PATH=$cross_rust/bin:$PATH RUSTC_BOOTSTRAP=1 CARGO_INCREMENTAL=0 AWS_LC_SYS_PREBUILT_NASM=1 \
    CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc \
    CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUSTFLAGS="-Clink-arg=-fuse-ld=lld -Clink-arg=-B$cross_rust/lib/rustlib/x86_64-unknown-linux-gnu/bin/gcc-ld" \
    cargo "$2" "${options[@]}" "${@:3}"
}
