# shellcheck shell=bash
# Chooses and runs Rust tests. The reason of `#[ignore = "…"]` says who runs a test:
# `needs …` is for .ci/run, `slow: …` for .ci/slow and `planted bugs: …` for .ci/planted.

# Options of cargo that optimise the peer and the simulator. They repay their minutes only over many seeds.
optimised_peer=(--config="profile.dev.package.shoal-"{cluster,objects,runtime,sim}'.opt-level="s"')

# Lists the ignored tests, each as its name and its reason.
ignored_tests() {
  (cd "$root" && find protocol node simulations examples fuzz/targets tests -name '*.rs' -exec awk '
    /^ *#\[.*ignore = "/ { reason = $0; sub(/.*ignore = "/, "", reason); sub(/".*/, "", reason) }
    reason && match($0, /fn [a-z0-9_]+/) { print substr($0, RSTART + 3, RLENGTH - 3), reason; reason = "" }' {} +)
}

# Whether this machine has what follows `needs` in a reason.
has() {
  case $1 in
    root) [ "$(id -u)" = 0 ] && command -v ip && unshare --mount --net true ;;
    "root and nft") has root && has nft ;;
    "two cores") [ "$(nproc)" -ge 2 ] ;;
    "python3 with duckdb") python3 -c 'import cloudpickle, deltalake, duckdb, pyarrow' ;;
    *) command -v "$1" ;;
  esac >/dev/null 2>&1
}

# Installs the programs that tests need, where root may.
install_test_tools() {
  local packages=()
  has chromedriver || packages+=(chromium-driver fonts-dejavu-core)
  has ip || packages+=(iproute2)
  has nft || packages+=(nftables)
  has jq || packages+=(jq)
  has script || packages+=(bsdutils)
  has promtool || packages+=(prometheus)
  [ ${#packages[@]} != 0 ] && [ "$(id -u)" = 0 ] && has apt-get || return 0
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -qqy --no-install-recommends "${packages[@]}" >/dev/null
}

# run_rust_tests [PROFILE [CARGO_OPTION...]]: runs the workspace's tests, with those whose needs this machine meets.
# The profile `slow` adds the slow ones.
run_rust_tests() {
  local profile=${1:-ci} options=("${@:2}") name reason provided=() filter='all()'
  while read -r name reason; do
    [[ $profile == slow && $reason == slow:* ]] && provided+=("$name") && continue
    if [[ $reason == "needs "* ]]; then
      has "${reason#needs }" && provided+=("$name") && continue
      skip "$name, which $reason"
    fi
    filter+=" - test(/(^|::)$name\$/)"
  done < <(ignored_tests)
  if has cargo-nextest; then
    cargo nextest run --workspace --profile "$profile" "${options[@]}" --run-ignored all --filterset "$filter"
  else
    cargo test --workspace "${options[@]}"
    [ ${#provided[@]} = 0 ] || cargo test --workspace "${options[@]}" -- --ignored "${provided[@]}"
  fi
}

# The names of the ignored tests whose reason begins so.
tests_ignored_as() {
  ignored_tests | awk -v start="$1" 'index($0, " " start) == length($1) + 1 { print $1 }'
}

# Prints the tests that took longest in the last run of nextest's profile `ci`.
print_slowest_tests() {
  python3 - "$target/nextest/ci/junit.xml" <<'PYTHON'
import sys, xml.etree.ElementTree as xml
cases = sorted(xml.parse(sys.argv[1]).iter("testcase"), key=lambda case: -float(case.get("time")))
print("\nThe slowest Rust tests:")
for case in cases[:20]:
    print(f"{float(case.get('time')):6.0f} s  {case.get('classname')} {case.get('name')}")
PYTHON
}
