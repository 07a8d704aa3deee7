# shellcheck shell=bash
# Tests shoal-mesh for Windows under Wine: the store, the examples, and a mesh with native peers.
source "$root/.ci/lib/platforms/wine.sh"

windows_platform=x86_64-pc-windows-gnu
windows_output=$cross_target/$windows_platform/debug
windows_packages=(-p word-count -p pipelines -p bank -p shoal-mesh -p shoal-store)

install_windows() {
  debian_packages wine wine64 gcc-mingw-w64-x86-64-win32
  need_cross_rust
  need_wine
  add_random_number_library
}

test_windows() {
  # Microsoft's linker gives the main thread 1 MiB of stack, half of MinGW's default.
  export CARGO_TARGET_X86_64_PC_WINDOWS_GNU_RUSTFLAGS=-Clink-arg=-Wl,--stack,1048576
  windows_scratch=$(mktemp -d)
  trap 'rm -rf "$windows_scratch"' EXIT
  # One command builds the tests and the examples. A plain build would compile every dependency again.
  cross_cargo $windows_platform test "${windows_packages[@]}" --no-run \
    --lib --test peers --test counts --test references --test sums --message-format json-render-diagnostics >"$windows_scratch/artifacts"
  test_that_the_binary_points_to_wsl

  # Power failures are tested on a simulated disk, which is the same on every system.
  in_wine "$(windows_test_program shoal_store)" --quiet --skip tests::power::
  in_wine "$(windows_test_program shoal_mesh)" --quiet
  # The test of a thousand concurrent calls does not finish in this build; see docs/guides/rust/windows.md.
  in_wine "$(windows_test_program peers)" --quiet --skip spreading::a_thousand_calls
  test_windows_examples
  SHOAL_TEST_EMULATOR=wine SHOAL_TEST_FOREIGN_BUILD=$(windows_test_program peers) \
    cargo test -p shoal-features -p shoal-mesh --test peers platforms:: -- --nocapture
}

# Rust's standard library needs this library of Windows 10, which Wine 8 lacks.
add_random_number_library() {
  local library=$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll
  [ -e "$library" ] || x86_64-w64-mingw32-gcc -shared -o "$library" -x c - -ladvapi32 <<'END'
__declspec(dllimport) unsigned char SystemFunction036(void *buffer, unsigned long length);
__declspec(dllexport) int ProcessPrng(void *buffer, unsigned long long length) {
  return SystemFunction036(buffer, length);
}
END
}

# Runs a program on drive C. On drive Z, a path such as /proc would lead to the files of Linux.
in_wine() {
  # Wine's server ends with its last program, and would reset a connection that arrives meanwhile.
  timeout 30 wineserver --wait || true
  (cd "$WINEPREFIX/drive_c" && timeout 900 wine "$@")
}

windows_test_program() {
  grep -oP "\"executable\":\"\K[^\"]*/$1-[0-9a-f]+\.exe" "$windows_scratch/artifacts"
}

test_that_the_binary_points_to_wsl() {
  local errors
  cargo tree --quiet --target $windows_platform -p shoal --invert shoal-unix-only | grep -F ' shoal v' >/dev/null
  errors=$(cross_cargo $windows_platform build -p shoal-unix-only 2>&1) || true
  grep -qF 'WSL 2' <<<"$errors" || { echo "error: the build did not point to WSL: $errors" >&2 && return 1; }
}

# Each example kills one of its peers.
test_windows_examples() {
  local texts=$root/docs/guides/rust
  in_wine "$windows_output/word-count.exe" "$(windows_path "$texts")" >"$windows_scratch/counts"
  cat "$texts"/* | tr -s ' \t\r\n' '\n' | LC_ALL=C sort | LC_ALL=C uniq -c | diff - "$windows_scratch/counts"

  in_wine "$windows_output/pipelines.exe" join 5000 >"$windows_scratch/sales"
  cargo run --quiet -p pipelines join 5000 | diff - "$windows_scratch/sales"
  in_wine "$windows_output/bank.exe"
}
