# shellcheck shell=bash
# Tests the binary for ARM64 Linux under qemu, in one mesh with a native peer.
# SHOAL_ARM names that binary, which is otherwise built. Both must have the same engine.

install_arm() {
  debian_packages qemu-user gcc-aarch64-linux-gnu libc6-dev-arm64-cross
  need_cross_rust
  venv platforms/arm --no-compile pyarrow pytest
}

test_arm() {
  local platform=aarch64-unknown-linux-gnu
  [ -n "${SHOAL_ARM:-}" ] || cross_cargo $platform build --locked -p shoal --bin shoal
  SHOAL_ARM=$(realpath "${SHOAL_ARM:-$cross_target/$platform/debug/shoal}") \
    "$cache/platforms/arm/bin/pytest" --quiet -p no:cacheprovider tests/arm
}
